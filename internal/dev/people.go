package dev

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/lictor/lictor/internal/dev/awslocal"
)

const iamPrefix = "arn:aws:iam::" + account + ":"

// profiles are the AWS profiles with which users try lictor login.
var profiles = []struct {
	name, role, session string
	revokes             bool // and so has to stop the revoked task
}{
	{"viewer", "Viewers", "vera@example.com", false},
	{"developer", "Developers", "dora@example.com", false},
	{"operator", "Operators", "otto@example.com", true},
	{"team-1", "Team1", "tina@example.com", true},
	{"admin", "Admins", "ada@example.com", true},
	{"guest", "Guests", "gus@example.com", false},
}

const peopleSetup = `server_id = "` + clusterName + `"
viewers   = ["` + iamPrefix + `role/Viewers", "` + iamPrefix + `role/Developers"]
operators = ["` + iamPrefix + `role/Operators"]
admins    = ["` + iamPrefix + `role/Admins"]
namespace_operators = {
  "` + iamPrefix + `role/Team1" = ["` + demoPartition + "/" + demoNamespace + `"]
}
call_as = {
  "` + iamPrefix + `role/Developers" = ["` + demoPartition + `/default/developers"]
}
`

// peopleRoles returns the IAM roles of the profiles. They may read what lictor doctor needs, except secrets.
func peopleRoles() (roles []awslocal.Role) {
	for i, p := range profiles {
		actions := []string{"ecs:List*", "ecs:Describe*", "ec2:Describe*", "iam:Get*", "iam:SimulatePrincipalPolicy"}
		if p.revokes {
			actions = append(actions, "ecs:StopTask")
		}
		roles = append(roles, awslocal.Role{
			Name: p.role, ID: fmt.Sprintf("AROADEMO000000PEOPLE%d", i), Trust: awslocal.Trust{AWS: []string{iamPrefix + "user/operator"}},
			Permissions: []awslocal.Permission{{Action: actions, Resource: []string{"*"}}},
		})
	}
	return roles
}

// machineService is the service, the role and the profile with which users try lictor run.
const machineService = "reports"

// machineRole returns the role of a caller that is no task. Unlike the roles of tasks, the user may assume it.
func machineRole() awslocal.Role {
	role := awslocal.DemoServiceRole(machineService, machineService)
	role.Trust.Service = nil
	return role
}

// setUpPeople maps the roles of the profiles, and writes an environment with them and without a token.
func (w *world) setUpPeople(ctx context.Context) (string, error) {
	config := fmt.Appendf(nil, "[profile user]\naws_access_key_id = %s\naws_secret_access_key = %s\n",
		awslocal.DemoAccessKey, awslocal.DemoSecret)
	for _, p := range profiles {
		config = fmt.Appendf(config, "\n[profile %s]\nsource_profile = user\nrole_arn = %srole/%s\nrole_session_name = %s\n",
			p.name, iamPrefix, p.role, p.session)
	}
	config = fmt.Appendf(config, "\n[profile %s]\nsource_profile = user\nrole_arn = %srole/consul-ecs/%[1]s\n", machineService, iamPrefix)
	env := append(w.awsEndpoints(), "AWS_CONFIG_FILE="+w.file("aws-config"), "AWS_SHARED_CREDENTIALS_FILE="+os.DevNull, "AWS_PROFILE=viewer",
		"AWS_ACCESS_KEY_ID=", "AWS_SECRET_ACCESS_KEY=", "AWS_SESSION_TOKEN=", "AWS_REGION="+region, "AWS_EC2_METADATA_DISABLED=true",
		"AWS_DEFAULT_REGION="+region, // version 1 of the AWS CLI ignores AWS_REGION
		"AWS_ENDPOINT_URL="+w.aws.URL(), "CONSUL_HTTP_ADDR=https://"+w.https(), "CONSUL_CACERT="+w.caFile(), "CONSUL_PARTITION="+demoPartition,
		"CONSUL_HTTP_TOKEN=", "CONSUL_HTTP_TOKEN_FILE=", "LICTOR_SERVER_ID="+clusterName, "XDG_STATE_HOME="+w.file("state"))
	err := errors.Join(w.writeEnv("people.env", env),
		os.WriteFile(w.file("aws-config"), config, 0o600), os.WriteFile(w.file("people.hcl"), []byte(peopleSetup), 0o644))
	if err == nil {
		_, err = w.tools.run(ctx, w.operator(), "lictor", "setup", "-yes", w.file("people.hcl"))
	}
	return "viewer, operator and admin", err
}

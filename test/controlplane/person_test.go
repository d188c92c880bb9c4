//go:build ci || release

package controlplane

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/secretsmanager"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/test/support/controlplane"
)

// trustOperator is the trust policy of roles that the test assumes.
const trustOperator = `{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "sts:AssumeRole",
	"Principal": {"AWS": "arn:aws:iam::` + awslocal.DemoAccount + `:user/operator"}}}`

// person has a session of an IAM role without permissions, and a home directory.
type person struct {
	*system
	role, home string
	env        []string
}

func (s *system) newPerson(role, session string) *person {
	created, err := iam.NewFromConfig(s.Operator).CreateRole(s.t.Context(), &iam.CreateRoleInput{
		RoleName: &role, Path: new("/teams/"), AssumeRolePolicyDocument: new(trustOperator),
	})
	s.must(err)
	out, err := sts.NewFromConfig(s.Operator).AssumeRole(s.t.Context(), &sts.AssumeRoleInput{
		RoleArn: created.Role.Arn, RoleSessionName: &session,
	})
	s.must(err)
	home, keys := s.t.TempDir(), out.Credentials
	return &person{system: s, role: *created.Role.Arn, home: home, env: []string{
		"PATH=" + s.Programs + ":" + os.Getenv("PATH"), "HOME=" + home,
		"CONSUL_CACERT=" + filepath.Join(home, "ca.pem"), "CONSUL_TLS_SERVER_NAME=" + s.Config.DNSName,
		"AWS_REGION=" + controlplane.Region, "AWS_ENDPOINT_URL=" + s.AWS.URL(), "AWS_EC2_METADATA_DISABLED=true",
		"AWS_ACCESS_KEY_ID=" + *keys.AccessKeyId, "AWS_SECRET_ACCESS_KEY=" + *keys.SecretAccessKey, "AWS_SESSION_TOKEN=" + *keys.SessionToken,
	}}
}

func (p *person) logIn() {
	p.t.Helper()
	cert, err := p.Secret(p.Config.Secrets.CACert)
	p.must(err)
	p.must(os.WriteFile(filepath.Join(p.home, "ca.pem"), []byte(cert), 0o600))
	p.AwaitSteady()
	p.Await("a login", 2*time.Minute, func() error {
		return p.try("lictor login -server-id " + people.ServerID(controlplane.ClusterARN, p.Name))
	})
}

func (p *person) run(script string) {
	p.t.Helper()
	if err := p.try(script); err != nil {
		p.t.Error(err)
	}
}

func (p *person) try(script string) error {
	_, err := p.output(script)
	return err
}

func (p *person) output(script string) (string, error) {
	tasks := p.Tasks()
	if len(tasks) == 0 {
		return "", errors.New("no server runs")
	}
	ctx, cancel := context.WithTimeout(p.t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-ec", script)
	cmd.Dir, cmd.Env = p.home, append([]string{"CONSUL_HTTP_ADDR=https://" + tasks[0].IPv4 + ":8501"}, p.env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return string(out), nil
}

// block returns the commands of the runbooks that contain a text.
func (p *person) block(text string) string {
	page, err := os.ReadFile("../../docs/operate/runbooks.md")
	p.must(err)
	for part := range strings.SplitSeq(string(page), "```") {
		if header, commands, _ := strings.Cut(part, "\n"); strings.HasPrefix(header, "sh") && strings.Contains(commands, text) {
			return commands
		}
	}
	p.t.Fatalf("no commands of the runbooks contain %q", text)
	return ""
}

// runBlock runs commands of the runbooks. The test does what they ask of AWS; a secret's value is in the file new-secret.
func (p *person) runBlock(text string) {
	p.t.Helper()
	p.run(`terraform() { :; }; aws() { [ "$2" != put-secret-value ] || cat >new-secret; }; ` + p.block(text))
}

func (p *person) storeSecret(file string) {
	value, err := os.ReadFile(filepath.Join(p.home, file))
	p.must(err)
	_, err = secretsmanager.NewFromConfig(p.Operator).PutSecretValue(p.t.Context(), &secretsmanager.PutSecretValueInput{
		SecretId: &p.Config.Secrets.ManagementToken, SecretString: new(string(value)),
	})
	p.must(err)
}

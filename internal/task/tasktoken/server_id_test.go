package tasktoken

import (
	"testing"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

func TestLogin_ServerID(t *testing.T) {
	for _, tc := range []struct{ own, offered, want string }{
		{"", "1b2c.consul", "1b2c.consul"},
		{"", "prod-1b2c.lictor", "prod-1b2c.lictor"},
		{"staging.lictor", "prod.lictor", "staging.lictor"},
		{"", "prod", ""},
		{"", "arn:aws:ecs:us-east-1:123456789012:cluster/prod/lictor", ""},
		{"", "a\r\n.consul", ""},
	} {
		in := awsiam.BearerInput{ServerIDHeaderValue: tc.own, Region: "us-east-1", AccessKeyID: "a", SecretAccessKey: "b"}
		bearer, err := awsiam.NewBearerToken(t.Context(), loginRequest{aws: in}.withServerID(tc.offered).aws)
		if meta := LoginMeta(map[string]string{aclsetup.MetaTask: "1"}, bearer); err != nil || meta[aclsetup.MetaServerID] != tc.want {
			t.Errorf("%+v: the login has the metadata %v, %v", tc, meta, err)
		}
	}
}

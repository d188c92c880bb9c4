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
		r := loginRequest{aws: awsiam.BearerInput{ServerIDHeaderValue: tc.own}, meta: map[string]string{}}.withServerID(tc.offered)
		if r.aws.ServerIDHeaderValue != tc.want || r.meta[aclsetup.MetaServerID] != tc.want {
			t.Errorf("%+v: the task signs %q and reports %v", tc, r.aws.ServerIDHeaderValue, r.meta)
		}
	}
}

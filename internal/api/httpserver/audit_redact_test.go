package httpserver

import "testing"

func TestRedactor_Bodies(t *testing.T) {
	for _, tc := range []struct{ body, want string }{
		{`{"Config":{"ExistingARN":"a","KeyID":"k","Token":"t"}}`, `{"Config":{"ExistingARN":"a","KeyID":"k","Token":"#"}}`},
		{`{"Config":{"private_key":"k","root_pki_path":"p"}}`, `{"Config":{"private_key":"#","root_pki_path":"p"}}`},
		{`{"params":[{"role":"r","role_id":"i"}]}`, `{"params":[{"role":"r","role_id":"#"}]}`},
		{` {"Config":{"People":{"o":{"arn":["lictor-admin"]}}}}`, `{"Config":{"People":{"o":{"arn":["lictor-admin"]}}}}`},
		{`{"Config":{"TaskRoles":{"o":{"Roles":{"arn":["web"]}}}}}`, `{"Config":{"TaskRoles":{"o":{"Roles":{"arn":["web"]}}}}}`},
		{`{"Meta":{"Config":{"People":"p"}}}`, `{"Meta":{"Config":{"People":"#"}}}`},
		{`{"Duration":"2h","Reason":"a move","a":{"Reason":"b"}}`, `{"Duration":"2h","Reason":"a move","a":{"Reason":"#"}}`},
		{`[{"Entry":{"ExpectedStatuses":["5xx"],"For":"1h"}}]`, `[{"Entry":{"ExpectedStatuses":["5xx"],"For":"1h"}}]`},
		{`{"Address":"https://vault:8200/a"}`, `{"Address":"https://vault:8200/a"}`},
		{`{"Address":"http://u:pw@vault"}`, `{"Address":"http://#@vault"}`},
		{`{"Address":"http://u:p w@vault"}`, `{"Address":"http://#@vault"}`},
		{`{"Address":"u:pw@vault"}`, `{"Address":"#@vault"}`},
		{`{"Address":"http://vault?token=t"}`, `{"Address":"http://vault?#"}`},
		{`{"Tags":["db=postgres://u:p/@?w@db/a"]}`, `{"Tags":["db=postgres://#@db/a"]}`},
		{`{"Description":"https://t@a, https://b by c@d"}`, `{"Description":"https://#@a, https://b by c@d"}`},
	} {
		body := &auditBody{head: []byte(tc.body), size: 1}
		if got := body.describe(redactor{hash: func(string) string { return "#" }}); string(got) != tc.want {
			t.Errorf("describe(%s) = %s, want %s", tc.body, got, tc.want)
		}
	}
}

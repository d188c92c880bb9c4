package awslocal

import (
	"net/url"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// The policies in this file have the forms of those in deploy/terraform.

func policyOf(statements ...string) string {
	return `{"Version": "2012-10-17", "Statement": [` + strings.Join(statements, ",") + `]}`
}

// callIAM sends an action with pairs of names and values as the operator.
func callIAM(t *testing.T, s *Server, action string, pairs ...string) reply {
	t.Helper()
	form := url.Values{"Action": {action}, "Version": {"2010-05-08"}}
	for i := 0; i < len(pairs); i += 2 {
		form.Set(pairs[i], pairs[i+1])
	}
	return ask(t, s, demoKey, "iam", form.Encode())
}

// newTaskRole creates a role with the tags of a service, and returns the credentials of a task.
func newTaskRole(t *testing.T, s *Server, name, cluster string) aws.Credentials {
	t.Helper()
	expect(t, callIAM(t, s, "CreateRole", "RoleName", name, "AssumeRolePolicyDocument", tasksTrust,
		"Tags.member.1.Key", "lictor.cluster", "Tags.member.1.Value", cluster,
		"Tags.member.2.Key", "consul.hashicorp.com.service-name", "Tags.member.2.Value", name), 200, "")
	key, _ := keyOf(t, startTask(t, s, TaskSpec{Role: name}))
	return key
}

func TestPolicy_TagConditions(t *testing.T) {
	s := start(t, Demo(), Options{})
	policy := policyOf(`{"Effect": "Allow", "Action": ["iam:GetRole"], "Resource": ["arn:aws:iam::*:role/*"], "Condition": {"StringEquals": {
		"iam:ResourceTag/lictor.cluster": "prod",
		"iam:ResourceTag/consul.hashicorp.com.service-name": "${aws:PrincipalTag/consul.hashicorp.com.service-name}"}}}`,
		`{"Effect": "Allow", "Action": ["kms:Decrypt"], "Resource": ["*"],
		"Condition": {"StringEquals": {"kms:EncryptionContext:aws:s3:arn": ["arn:aws:s3:::old/a", "arn:aws:s3:::old"]}}}`)
	keys := map[string]aws.Credentials{}
	for name, cluster := range map[string]string{"reader": "prod", "db": "prod", "staged": "staging"} {
		keys[name] = newTaskRole(t, s, name, cluster)
		expect(t, callIAM(t, s, "PutRolePolicy", "RoleName", name, "PolicyName", "p", "PolicyDocument", policy), 200, "")
	}
	for _, c := range []struct {
		caller, role string
		status       int
	}{{"reader", "reader", 200}, {"reader", "db", 403}, {"reader", "untagged", 403}, {"reader", "none", 403}, {"staged", "staged", 403}} {
		expect(t, ask(t, s, keys[c.caller], "iam", "Action=GetRole&Version=2010-05-08&RoleName="+c.role), c.status, "")
	}
	expect(t, callIAM(t, s, "SimulatePrincipalPolicy", "PolicySourceArn", "arn:aws:iam::123456789012:role/reader",
		"ActionNames.member.1", "kms:Decrypt"), 200, "implicitDeny")

	for _, condition := range []string{
		`{"StringEquals": {"aws:SourceVpc": "a"}}`, `{"IpAddress": {"aws:PrincipalArn": "a"}}`, `{"StringEquals": {}}`,
		`{"StringEquals": {"aws:PrincipalArn": "${aws:username}"}}`,
	} {
		policy := policyOf(`{"Effect": "Allow", "Action": "iam:GetRole", "Resource": "*", "Condition": ` + condition + `}`)
		expect(t, callIAM(t, s, "PutRolePolicy", "RoleName", "db", "PolicyName", "p", "PolicyDocument", policy), 400, "the local AWS")
	}
}

func TestPolicy_Managed(t *testing.T) {
	s := start(t, Demo(), Options{})
	key := newTaskRole(t, s, "reader", "prod")
	const arn, read = "arn:aws:iam::123456789012:policy/sidecar", "Action=GetRole&Version=2010-05-08&RoleName=reader"
	create := []string{"PolicyName", "sidecar", "PolicyDocument", policyOf(`{"Effect": "Allow", "Action": "iam:GetRole", "Resource": "*"}`)}

	expect(t, callIAM(t, s, "AttachRolePolicy", "RoleName", "reader", "PolicyArn", arn), 404, "NoSuchEntity")
	expect(t, callIAM(t, s, "CreatePolicy", create...), 200, "<Arn>"+arn+"</Arn>")
	expect(t, callIAM(t, s, "CreatePolicy", create...), 409, "EntityAlreadyExists")
	expect(t, ask(t, s, key, "iam", read), 403, "AccessDenied")
	expect(t, callIAM(t, s, "AttachRolePolicy", "RoleName", "reader", "PolicyArn", arn), 200, "")
	expect(t, ask(t, s, key, "iam", read), 200, "")
}

func TestPolicy_OfSecret(t *testing.T) {
	s := start(t, Demo(), Options{})
	newTaskRole(t, s, "plain", "prod")
	arn, err := s.PutSecret(DemoAccount, "us-west-2", "ca-cert", "public")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		account string
		allowed bool
	}{{"210987654321", false}, {DemoAccount, true}} {
		policy := policyOf(`{"Effect": "Allow", "Principal": {"AWS": "*"}, "Action": "secretsmanager:GetSecretValue", "Resource": "*",
			"Condition": {"StringEquals": {"aws:PrincipalAccount": "` + c.account + `"}}}`)
		input := map[string]any{"SecretId": arn, "ResourcePolicy": policy}
		if got := askJSON(t, s, demoKey, "secretsmanager", "PutResourcePolicy", input, nil); got.status != 200 {
			t.Fatal(got.body)
		}
		var stored struct{ ResourcePolicy string }
		askJSON(t, s, demoKey, "secretsmanager", "GetResourcePolicy", map[string]any{"SecretId": arn}, &stored)
		if stored.ResourcePolicy != policy {
			t.Errorf("GetResourcePolicy = %q, want %q", stored.ResourcePolicy, policy)
		}
		if _, err := s.SecretFor("arn:aws:iam::123456789012:role/plain", "task", "us-west-2", arn); (err == nil) != c.allowed {
			t.Errorf("SecretFor with a policy for the account %s = %v, want allowed %v", c.account, err, c.allowed)
		}
	}
}

func TestPolicy_OfKey(t *testing.T) {
	s := start(t, Demo(), Options{})
	const byIAM = `{"Effect": "Allow", "Principal": {"AWS": "arn:aws:iam::123456789012:root"}, "Action": "kms:*", "Resource": "*"}`
	only := func(signer string) string {
		return `{"Effect": "Deny", "Principal": "*", "Action": "kms:Sign", "Resource": "*",
			"Condition": {"ArnNotLike": {"aws:PrincipalArn": "arn:aws:iam::123456789012:` + signer + `"}}}`
	}
	for policy, want := range map[string]int{
		policyOf(byIAM, only("role/prod-server-*")): 400, policyOf(byIAM, only("user/oper*")): 200, policyOf(only("user/oper*")): 400,
	} {
		var created struct{ KeyMetadata struct{ Arn string } }
		input := map[string]any{"KeySpec": "ECC_NIST_P256", "KeyUsage": "SIGN_VERIFY", "Policy": policy}
		if got := askJSON(t, s, demoKey, "kms", "CreateKey", input, &created); got.status != 200 {
			t.Fatal(got.body)
		}
		input = map[string]any{"KeyId": created.KeyMetadata.Arn, "Message": []byte("a"), "SigningAlgorithm": "ECDSA_SHA_256"}
		if got := askJSON(t, s, demoKey, "kms", "Sign", input, nil); got.status != want {
			t.Errorf("Sign with %s = %d %s, want %d", policy, got.status, got.body, want)
		}
	}
}

func TestPolicy_OfBucket(t *testing.T) {
	_, client := startS3(t, Options{})
	const deny = `{"Effect": "Deny", "Principal": "*", "Resource": "arn:aws:s3:::state/*", `
	setWriter := func(writer string) {
		t.Helper()
		policy := policyOf(deny+`"Action": "s3:*", "Condition": {"Bool": {"aws:SecureTransport": "false"}}}`,
			deny+`"Action": "s3:PutObject", "Condition": {"ArnNotLike": {"aws:PrincipalArn": ["arn:aws:iam::123456789012:`+writer+`"]}}}`,
			deny+`"Action": "s3:PutObject", "Condition": {"Null": {"s3:x-amz-server-side-encryption": "false"},
				"StringNotEquals": {"s3:x-amz-server-side-encryption-aws-kms-key-id": "key"}}}`)
		if _, err := client.PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{Bucket: testBucket, Policy: &policy}); err != nil {
			t.Fatal(err)
		}
	}
	setWriter("role/server")
	_, err := putIf(t, client, "a", "1", "")
	expectRefusal(t, err, "AccessDenied")

	setWriter("user/operator")
	mustPut(t, client, "a", "1", "")
	input := &s3.PutObjectInput{Bucket: testBucket, Key: new("a"), ServerSideEncryption: "AES256"}
	_, err = client.PutObject(t.Context(), input)
	expectRefusal(t, err, "AccessDenied")
	input.ServerSideEncryption, input.SSEKMSKeyId = "aws:kms", new("key")
	if _, err := client.PutObject(t.Context(), input); err != nil {
		t.Errorf("PutObject with the bucket's key = %v", err)
	}
}

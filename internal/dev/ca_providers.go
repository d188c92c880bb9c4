package dev

import "github.com/lictor/lictor/internal/dev/awslocal"

// serverEnv returns the environment of servers, with which the CA providers use the local AWS.
func (w *world) serverEnv() []string {
	return append(w.awsEndpoints(), "AWS_ENDPOINT_URL="+w.aws.URL(), "AWS_REGION="+region,
		"AWS_ACCESS_KEY_ID="+awslocal.DemoAccessKey, "AWS_SECRET_ACCESS_KEY="+awslocal.DemoSecret)
}

// createRoots creates a KMS key and a Private CA for trials of the CA providers, and returns variables with their ARNs.
func (w *world) createRoots() []string {
	return []string{"KMS_KEY_ARN=" + w.aws.CreateSigningKey(account, region), "PRIVATE_CA_ARN=" + w.aws.CreateRootCA(account, region)}
}

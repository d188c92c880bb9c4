package awsiam

import (
	"testing"

	smithylogging "github.com/aws/smithy-go/logging"
)

// A failed login writes a single log line, without messages of the SDK.
func TestBearerToken_NoSDKLog(t *testing.T) {
	cfg, err := loadConfig(t.Context(), BearerInput{Region: "us-west-2", AccessKeyID: "AKID", SecretAccessKey: "secret"})
	if err != nil {
		t.Fatal(err)
	}
	if cfg.Logger != (smithylogging.Nop{}) {
		t.Errorf("its messages go to %T", cfg.Logger)
	}
}

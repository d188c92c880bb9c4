package awslocal

import (
	"crypto/rand"
	"net/http"
)

type writtenSecret struct {
	ARN           string
	Name          string
	VersionID     string   `json:"VersionId"`
	VersionStages []string `json:",omitempty"`
}

type createSecretInput struct {
	Name         string
	SecretString string
	Token        string `json:"ClientRequestToken"` // makes repeated requests idempotent
}

func (s *Server) createSecret(who caller, in createSecretInput) (any, *apiError) {
	if err := who.require("secretsmanager:CreateSecret", who.secretARN(in.Name)); err != nil {
		return nil, err
	}
	s.mu.RLock()
	found := s.findSecret(who, in.Name)
	s.mu.RUnlock()
	if found != nil {
		return nil, newError(http.StatusBadRequest, "ResourceExistsException", "The operation failed because the secret %s already exists.", in.Name)
	}
	if in.SecretString == "" {
		return s.createEmpty(who, in.Name), nil
	}
	return s.written(who, in.Name, in.SecretString)
}

// createEmpty creates a secret without a value, as Terraform does; a later request sets the value.
func (s *Server) createEmpty(who caller, name string) writtenSecret {
	s.mu.Lock()
	defer s.mu.Unlock()
	arn := who.secretARN(name) + "-" + rand.Text()[:6]
	s.secrets[storeKey{who.account, who.region, name}] = &stored{name: name, arn: arn}
	return writtenSecret{ARN: arn, Name: name}
}

type putSecretValueInput struct {
	SecretID     string `json:"SecretId"`
	SecretString string
	Token        string `json:"ClientRequestToken"`
}

func (s *Server) putSecretValue(who caller, in putSecretValueInput) (any, *apiError) {
	found, err := s.knownSecret(who, "secretsmanager:PutSecretValue", in.SecretID)
	if err != nil {
		return nil, err
	}
	return s.written(who, found.name, in.SecretString)
}

func (s *Server) written(who caller, name, value string) (any, *apiError) {
	arn, err := s.PutSecret(who.account, who.region, name, value)
	if err != nil {
		return nil, newError(http.StatusBadRequest, "InvalidParameterException", "%s", err)
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return writtenSecret{arn, name, s.findSecret(who, name).latest().id, []string{"AWSCURRENT"}}, nil
}

func (s *Server) describeSecret(who caller, in struct {
	SecretID string `json:"SecretId"`
}) (any, *apiError) {
	found, err := s.knownSecret(who, "secretsmanager:DescribeSecret", in.SecretID)
	if err != nil {
		return nil, err
	}
	return struct{ ARN, Name string }{found.arn, found.name}, nil
}

func (s *Server) getSecretPolicy(who caller, in struct {
	SecretID string `json:"SecretId"`
}) (any, *apiError) {
	found, err := s.knownSecret(who, "secretsmanager:GetResourcePolicy", in.SecretID)
	if err != nil {
		return nil, err
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return struct {
		ARN, Name      string
		ResourcePolicy string `json:",omitempty"`
	}{found.arn, found.name, found.policy.document}, nil
}

type putSecretPolicyInput struct {
	SecretID       string `json:"SecretId"`
	ResourcePolicy string
}

func (s *Server) putSecretPolicy(who caller, in putSecretPolicyInput) (any, *apiError) {
	found, err := s.knownSecret(who, "secretsmanager:PutResourcePolicy", in.SecretID)
	if err != nil {
		return nil, err
	}
	policy, malformed := parseResourcePolicy(in.ResourcePolicy)
	if malformed != nil {
		return nil, newError(http.StatusBadRequest, "MalformedPolicyDocumentException", "%s", malformed)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	found.policy = policy
	return struct{ ARN, Name string }{found.arn, found.name}, nil
}

// knownSecret returns the secret with a name or ARN if the caller may perform action on it.
func (s *Server) knownSecret(who caller, action, id string) (*stored, *apiError) {
	arn, policy := who.secretARN(id), resourcePolicy{}
	s.mu.RLock()
	found := s.findSecret(who, id)
	if found != nil {
		arn, policy = found.arn, found.policy
	}
	s.mu.RUnlock()
	if err := who.requireOn(policy, nil, action, arn); err != nil {
		return nil, err
	}
	if found == nil {
		return nil, newError(http.StatusBadRequest, "ResourceNotFoundException", "Secrets Manager can't find the specified secret.")
	}
	return found, nil
}

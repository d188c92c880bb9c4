package awslocal

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"uuid"
)

// storeKey identifies a secret of Secrets Manager or a parameter of SSM.
type storeKey struct{ account, region, name string }

// stored is a secret or parameter with its versions, the latest last.
type stored struct {
	name     string
	arn      string
	versions []version
	policy   resourcePolicy // of a secret
}

type version struct {
	number int
	id     string
	value  string
	at     epoch
}

func (s *stored) latest() version { return s.versions[len(s.versions)-1] }

var secretNamePattern = newPattern(`^[A-Za-z0-9/_+=.@-]{1,512}$`)

const maxVersions = 100

// PutSecret creates or updates a secret in Secrets Manager and returns its ARN. The ARN ends in six random characters,
// which requests may omit.
func (s *Server) PutSecret(account, region, name, value string) (string, error) {
	arn := "arn:aws:secretsmanager:" + region + ":" + account + ":secret:" + name + "-" + rand.Text()[:6]
	return s.put(s.secrets, storeKey{account, region, name}, arn, value)
}

// PutParameter creates or updates an SSM parameter of type SecureString and returns its ARN.
func (s *Server) PutParameter(account, region, name, value string) (string, error) {
	return s.put(s.parameters, storeKey{account, region, name}, parameterARN(account, region, name), value)
}

func (s *Server) put(store map[storeKey]*stored, key storeKey, arn, value string) (string, error) {
	if !accountPattern.MatchString(key.account) || !regionPattern.MatchString(key.region) || !secretNamePattern.MatchString(key.name) {
		return "", fmt.Errorf("put secret: invalid account %q, region %q or name %q", key.account, key.region, key.name)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	have := store[key]
	if have == nil {
		have = &stored{name: key.name, arn: arn}
		store[key] = have
	}
	number := 1
	if len(have.versions) > 0 {
		number += have.latest().number
	}
	have.versions = append(have.versions, version{number, uuid.NewV4().String(), value, epoch{s.now()}})
	if len(have.versions) > maxVersions {
		have.versions = slices.Delete(have.versions, 0, 1)
	}
	return have.arn, nil
}

type getSecretValueInput struct {
	SecretID     string `json:"SecretId"` // name, or ARN with or without the random suffix
	VersionID    string `json:"VersionId"`
	VersionStage string `json:"VersionStage"` // AWSCURRENT or AWSPREVIOUS; default is AWSCURRENT
}

type getSecretValueResult struct {
	ARN           string
	Name          string
	VersionID     string `json:"VersionId"`
	SecretString  string
	VersionStages []string
	CreatedDate   epoch
}

func (s *Server) getSecretValue(who caller, in getSecretValueInput) (any, *apiError) {
	found, err := s.knownSecret(who, "secretsmanager:GetSecretValue", in.SecretID)
	if err != nil {
		return nil, err
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	for i := len(found.versions) - 1; i >= 0; i-- {
		v := found.versions[i]
		stages := []string{}
		switch i {
		case len(found.versions) - 1:
			stages = append(stages, "AWSCURRENT")
		case len(found.versions) - 2:
			stages = append(stages, "AWSPREVIOUS")
		}
		stage := in.VersionStage
		if stage == "" && in.VersionID == "" {
			stage = "AWSCURRENT"
		}
		if (in.VersionID == "" || in.VersionID == v.id) && (stage == "" || slices.Contains(stages, stage)) {
			return getSecretValueResult{found.arn, found.name, v.id, v.value, stages, v.at}, nil
		}
	}
	return nil, newError(http.StatusBadRequest, "ResourceNotFoundException", "Secrets Manager can't find the specified secret value for staging label: %s", cmp.Or(in.VersionStage, "AWSCURRENT"))
}

// secretARN returns the resource ARN for policies from a name or an ARN.
func (c caller) secretARN(id string) string {
	if strings.HasPrefix(id, "arn:") {
		return id
	}
	return "arn:aws:secretsmanager:" + c.region + ":" + c.account + ":secret:" + id
}

// findSecret returns the secret with a name or ARN, nil if there is none. The caller holds s.mu.
func (s *Server) findSecret(who caller, id string) *stored {
	if !strings.HasPrefix(id, "arn:") {
		return s.secrets[storeKey{who.account, who.region, id}]
	}
	parts := strings.SplitN(id, ":", 7)
	if len(parts) != 7 || parts[2] != "secretsmanager" || parts[5] != "secret" || parts[3] != who.region {
		return nil
	}
	for key, found := range s.secrets {
		if key.account == parts[4] && key.region == parts[3] && (found.arn == id || key.name == parts[6]) {
			return found
		}
	}
	return nil
}

// SecretFor returns the secret for valueFrom in a task definition, with the permissions of the execution role and the
// task ID as session name. valueFrom is the ARN of a secret, optionally followed by :json-key:version-stage:version-id,
// or the ARN or name of an SSM parameter in region.
func (s *Server) SecretFor(executionRole, taskID, region, valueFrom string) (string, error) {
	role := s.directory.role(executionRole)
	if role == nil || !slices.Contains(role.trust.Service, tasksService) {
		return "", fmt.Errorf("ECS was unable to assume the role '%s' that was provided for this task.", executionRole)
	}
	who := caller{principal{identity: role, session: taskID}, region}
	parts := strings.Split(valueFrom, ":")
	key := ""
	call := Call{Service: "ssm", Action: "GetParameters", Status: http.StatusOK}
	read := func() (string, *apiError) { return s.parameterFor(who, valueFrom) }
	if len(parts) >= 7 && parts[2] == "secretsmanager" {
		call.Service, call.Action = "secretsmanager", "GetSecretValue"
		parts = append(parts, "", "", "")
		key = parts[7]
		read = func() (string, *apiError) { return s.secretFor(who, parts) }
	}
	call.by(who.principal)
	value, err := read()
	if err != nil {
		call.Status, call.Code = err.status, err.code
	}
	s.count(call)
	if err == nil && key != "" {
		value, err = jsonKey(value, key)
	}
	if err != nil {
		const failed = "ResourceInitializationError: unable to pull secrets or registry auth: "
		if call.Service == "ssm" {
			return "", fmt.Errorf(failed+"unable to retrieve secrets from ssm: %s: %s", err.code, err.message)
		}
		return "", fmt.Errorf(failed+"execution resource retrieval failed: unable to retrieve secret from asm: service call has been retried 1 time(s): "+
			"failed to fetch secret %s from secrets manager: %s: %s", strings.Join(parts[:7], ":"), err.code, err.message)
	}
	return value, nil
}

// secretFor returns the value of a secret, like the GetSecretValue request of ECS. parts has the seven parts of the
// ARN, the JSON key, the version stage and the version ID.
func (s *Server) secretFor(who caller, parts []string) (string, *apiError) {
	if err := s.throttled("secretsmanager", "GetSecretValue", who.account); err != nil {
		return "", err
	}
	who.region = parts[3]
	if err := s.checkRegion(who.principal, who.region); err != nil {
		return "", err
	}
	result, err := s.getSecretValue(who, getSecretValueInput{
		SecretID: strings.Join(parts[:7], ":"), VersionStage: parts[8], VersionID: parts[9],
	})
	if err != nil {
		return "", err
	}
	return result.(getSecretValueResult).SecretString, nil
}

// jsonKey returns the string value of a key in a JSON object.
func jsonKey(value, key string) (string, *apiError) {
	var object map[string]any
	if err := json.Unmarshal([]byte(value), &object); err != nil {
		return "", newError(http.StatusBadRequest, "ResourceInitializationError", "the secret is not a JSON object")
	}
	found, ok := object[key]
	if !ok {
		return "", newError(http.StatusBadRequest, "ResourceInitializationError",
			"retrieved secret did not contain json key %s, it has %s", key, slices.Sorted(maps.Keys(object)))
	}
	if text, ok := found.(string); ok {
		return text, nil
	}
	text, err := json.Marshal(found)
	if err != nil {
		panic("awslocal: decoded JSON can be encoded: " + err.Error())
	}
	return string(text), nil
}

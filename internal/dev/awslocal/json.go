package awslocal

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"
	"uuid"
)

// jsonService is an AWS service with the JSON 1.1 protocol.
type jsonService struct {
	target  string // prefix of the action in X-Amz-Target
	actions map[string]jsonAction
}

type jsonAction func(*Server, caller, []byte) (any, *apiError)

// caller is the principal of a request, with the region.
type caller struct {
	principal
	region string
}

var jsonServices = map[string]jsonService{
	"ecs": {"AmazonEC2ContainerServiceV20141113", map[string]jsonAction{
		"CreateCluster":          with((*Server).createCluster),
		"ListClusters":           with((*Server).listClusters),
		"DescribeClusters":       with((*Server).describeClusters),
		"ListServices":           with((*Server).listServices),
		"ListTasks":              with((*Server).listTasks),
		"DescribeTasks":          with((*Server).describeTasks),
		"StopTask":               with((*Server).stopTask),
		"RunTask":                with((*Server).runTask),
		"CreateService":          with((*Server).createService),
		"UpdateService":          with((*Server).updateService),
		"DescribeServices":       with((*Server).describeServices),
		"RegisterTaskDefinition": (*Server).registerTaskDefinition,
		"DescribeTaskDefinition": with((*Server).describeTaskDefinition),

		"DeregisterTaskDefinition":   with((*Server).deregisterTaskDefinition),
		"ListServiceDeployments":     with((*Server).listServiceDeployments),
		"DescribeServiceDeployments": with((*Server).describeServiceDeployments),
		"DescribeServiceRevisions":   with((*Server).describeServiceRevisions),
		"StopServiceDeployment":      with((*Server).stopServiceDeployment),
		"GetTaskProtection":          with((*Server).getTaskProtection),
		"UpdateTaskProtection":       with((*Server).updateTaskProtection),
	}},
	"codedeploy": {"CodeDeploy_20141006", map[string]jsonAction{
		"CreateDeploymentGroup": with((*Server).createDeploymentGroup),
		"CreateDeployment":      with((*Server).createDeployment),
		"GetDeploymentTarget":   with((*Server).getDeploymentTarget),
		"StopDeployment":        with((*Server).stopDeployment),
	}},
	"secretsmanager": {"secretsmanager", map[string]jsonAction{
		"GetSecretValue":    with((*Server).getSecretValue),
		"DescribeSecret":    with((*Server).describeSecret),
		"GetResourcePolicy": with((*Server).getSecretPolicy),
		"PutResourcePolicy": with((*Server).putSecretPolicy),
		"CreateSecret":      with((*Server).createSecret),
		"PutSecretValue":    with((*Server).putSecretValue),
	}},
	"kms": {"TrentService", map[string]jsonAction{
		"CreateKey":    with((*Server).createKey),
		"DescribeKey":  with((*Server).describeKey),
		"EnableKey":    setKeyState("kms:EnableKey", "Enabled"),
		"DisableKey":   setKeyState("kms:DisableKey", "Disabled"),
		"CreateAlias":  setAlias("kms:CreateAlias", false),
		"UpdateAlias":  setAlias("kms:UpdateAlias", true),
		"GetPublicKey": with((*Server).getPublicKey),
		"Sign":         with((*Server).signMessage),
	}},
	"acm-pca": {"ACMPrivateCA", map[string]jsonAction{
		"CreateCertificateAuthority":            with((*Server).createCA),
		"DescribeCertificateAuthority":          withCA("DescribeCertificateAuthority", (*privateCA).describe),
		"UpdateCertificateAuthority":            withCA("UpdateCertificateAuthority", (*privateCA).update),
		"GetCertificateAuthorityCsr":            withCA("GetCertificateAuthorityCsr", (*privateCA).getCSR),
		"GetCertificateAuthorityCertificate":    withCA("GetCertificateAuthorityCertificate", (*privateCA).getOwnCertificate),
		"ImportCertificateAuthorityCertificate": withCA("ImportCertificateAuthorityCertificate", (*privateCA).importCertificate),
		"IssueCertificate":                      withCA("IssueCertificate", (*privateCA).issue),
		"GetCertificate":                        withCA("GetCertificate", (*privateCA).getCertificate),
	}},
	"servicediscovery": {"Route53AutoNaming_v20170314", map[string]jsonAction{
		"ListNamespaces": with((*Server).listNamespaces),
	}},
	"logs": {"Logs_20140328", map[string]jsonAction{
		"CreateLogGroup": with((*Server).createLogGroup),
	}},
	"ssm": {"AmazonSSM", map[string]jsonAction{
		"GetParameter":  with((*Server).getParameter),
		"GetParameters": with((*Server).getParameters),

		"StartSession":     with((*Server).startSession),
		"TerminateSession": with((*Server).terminateSession),
	}},
}

// with returns an action that decodes its input. Unsupported fields are errors.
func with[T any](run func(*Server, caller, T) (any, *apiError)) jsonAction {
	return func(s *Server, who caller, body []byte) (any, *apiError) {
		var in T
		d := json.NewDecoder(bytes.NewReader(body))
		d.DisallowUnknownFields()
		if err := d.Decode(&in); err != nil {
			if field, unknown := strings.CutPrefix(err.Error(), "json: unknown field "); unknown { // the error has no type
				return nil, newError(http.StatusBadRequest, "SerializationException", "The local AWS does not support the field %s", field)
			}
			return nil, newError(http.StatusBadRequest, "SerializationException", "%s", err)
		}
		if _, err := d.Token(); !errors.Is(err, io.EOF) {
			return nil, newError(http.StatusBadRequest, "SerializationException", "unexpected data after the JSON object")
		}
		return run(s, who, in)
	}
}

// jsonCall is apiCall for the JSON protocol.
func (s *Server) jsonCall(r *http.Request, call *Call) func() response {
	g, err := requestSignature(r)
	var body []byte
	if err == nil {
		body, err = readBody(r)
	}
	target, action, _ := strings.Cut(r.Header.Get("X-Amz-Target"), ".")
	service := ""
	for name, svc := range jsonServices {
		if svc.target == target {
			service = name
		}
	}
	call.Service, call.Action = service, action
	return func() response {
		if err != nil {
			return errorResponse(service, err)
		}
		run, known := jsonServices[service].actions[action]
		if !known || r.Method != http.MethodPost {
			return jsonError(newError(http.StatusBadRequest, "UnknownOperationException",
				"The local AWS does not support the operation %s.%s", target, action))
		}
		if g.service != service {
			return errorResponse(service, signatureMismatch("Credential should be scoped to correct service: '%s'.", service))
		}
		who, err := s.authenticate(r, g, body)
		if err != nil {
			return errorResponse(service, err)
		}
		call.by(who)
		if err := s.throttled(service, action, who.account); err != nil {
			return errorResponse(service, err)
		}
		result, err := run(s, caller{who, g.region}, body)
		if err != nil {
			return errorResponse(service, err)
		}
		return jsonAnswer(http.StatusOK, result)
	}
}

// jsonCodes maps common error codes to their names in the JSON protocol.
var jsonCodes = map[string]string{
	"AccessDenied":               "AccessDeniedException",
	"ExpiredToken":               "ExpiredTokenException",
	"IncompleteSignature":        "IncompleteSignatureException",
	"InvalidClientTokenId":       "UnrecognizedClientException",
	"MissingAuthenticationToken": "MissingAuthenticationTokenException",
	"SignatureDoesNotMatch":      "InvalidSignatureException",
	"Throttling":                 "ThrottlingException",
	"ValidationError":            "ValidationException",
}

// errorResponse returns an error response in the protocol of the service.
func errorResponse(service string, e *apiError) response {
	if service == "s3" {
		return s3Error(e)
	}
	if service == cloudWatchService {
		return cborError(e)
	}
	if _, ok := jsonServices[service]; !ok {
		return xmlError(service, e)
	}
	code, status := e.code, e.status
	if name, ok := jsonCodes[code]; ok {
		code = name
	}
	if status == http.StatusForbidden {
		status = http.StatusBadRequest
	}
	return jsonError(&apiError{status, code, e.message})
}

func jsonError(e *apiError) response {
	a := jsonAnswer(e.status, struct {
		Type    string `json:"__type"`
		Message string `json:"message"`
	}{e.code, e.message})
	a.code = e.code
	return a
}

func jsonAnswer(status int, document any) response {
	body, err := json.Marshal(document)
	if err != nil {
		panic("awslocal: results are plain structs: " + err.Error())
	}
	header := http.Header{}
	header.Set("Content-Type", "application/x-amz-json-1.1")
	header.Set("X-Amzn-Requestid", uuid.NewV4().String())
	return response{status: status, header: header, body: body}
}

// epoch is a time in the JSON protocol: seconds since 1970 with a fraction, null for the zero time.
type epoch struct{ time.Time }

func (e epoch) MarshalJSON() ([]byte, error) {
	if e.IsZero() {
		return []byte("null"), nil
	}
	return json.Marshal(float64(e.UnixMilli()) / 1000)
}

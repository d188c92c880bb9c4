package awslocal

import (
	"io"
	"maps"
	"mime"
	"net/http"
	"net/url"
	"slices"
)

const (
	maxBody   = 64 << 10
	globalSTS = "sts.amazonaws.com" // the global endpoint
)

// service is an AWS service with the query protocol.
type service struct {
	version string
	actions map[string]action
}

type action struct {
	params []string // supported parameters besides Action and Version; N is an index of a list
	run    func(*Server, caller, url.Values) (any, *apiError)
}

var services = map[string]service{
	"sts": {"2011-06-15", map[string]action{
		"GetCallerIdentity": {nil, (*Server).getCallerIdentity},
		"AssumeRole":        {[]string{"RoleArn", "RoleSessionName", "DurationSeconds", "SerialNumber", "TokenCode"}, (*Server).assumeRole},
		"GetWebIdentityToken": {
			[]string{"Audience.member.N", "SigningAlgorithm", "DurationSeconds", "Tags.member.N.Key", "Tags.member.N.Value"},
			(*Server).getWebIdentityToken,
		},
	}},
	"iam": {"2010-05-08", map[string]action{
		"GetRole": {[]string{"RoleName"}, (*Server).getRole},
		"GetUser": {[]string{"UserName"}, (*Server).getUser},
		"CreateRole": {
			[]string{"RoleName", "Path", "AssumeRolePolicyDocument", "Description", "Tags.member.N.Key", "Tags.member.N.Value"},
			(*Server).createRole,
		},
		"PutRolePolicy":    {[]string{"RoleName", "PolicyName", "PolicyDocument"}, (*Server).putRolePolicy},
		"CreatePolicy":     {[]string{"PolicyName", "Path", "PolicyDocument", "Description"}, (*Server).createPolicy},
		"AttachRolePolicy": {[]string{"RoleName", "PolicyArn"}, (*Server).attachRolePolicy},
		"SimulatePrincipalPolicy": {
			[]string{
				"PolicySourceArn", "ActionNames.member.N", "ResourceArns.member.N", "PolicyExclusionList.member.N.PolicyType",
				"ContextEntries.member.N.ContextKeyName", "ContextEntries.member.N.ContextKeyType",
				"ContextEntries.member.N.ContextKeyValues.member.N",
			},
			(*Server).simulatePrincipalPolicy,
		},

		"EnableOutboundWebIdentityFederation":  {nil, (*Server).enableFederation},
		"DisableOutboundWebIdentityFederation": {nil, (*Server).disableFederation},
		"GetOutboundWebIdentityFederationInfo": {nil, (*Server).federationInfo},
	}},
	"sns": {"2010-03-31", map[string]action{
		"ListSubscriptionsByTopic": {[]string{"TopicArn", "NextToken"}, (*Server).listSubscriptionsByTopic},
	}},
	"ec2": {"2016-11-15", map[string]action{
		"DescribeSubnets":               {append([]string{"SubnetId.N"}, ec2Filters...), (*Server).describeSubnets},
		"DescribeVpcs":                  {append([]string{"VpcId.N"}, ec2Filters...), (*Server).describeVPCs},
		"DescribeSecurityGroups":        {append([]string{"GroupId.N", "GroupName.N"}, ec2Filters...), (*Server).describeSecurityGroups},
		"DescribeNetworkInterfaces":     {ec2Filters, (*Server).describeNetworkInterfaces},
		"CreateSecurityGroup":           {append([]string{"GroupName", "GroupDescription", "VpcId"}, ec2Tags...), (*Server).createSecurityGroup},
		"AuthorizeSecurityGroupIngress": {ingressParams, changeRules("AuthorizeSecurityGroupIngress")},
		"AuthorizeSecurityGroupEgress":  {ruleParams, changeRules("AuthorizeSecurityGroupEgress")},
		"RevokeSecurityGroupIngress":    {ingressParams, changeRules("RevokeSecurityGroupIngress")},
		"RevokeSecurityGroupEgress":     {ruleParams, changeRules("RevokeSecurityGroupEgress")},
	}},
}

// listIndex matches the index of a list in the name of a parameter. The first index is 1.
var listIndex = newPattern(`\.[1-9][0-9]?(\.|$)`)

// apiCall parses a signed request and returns the function that executes it. It sets the service and the action of call
// if the request is readable. The function sets the principal.
func (s *Server) apiCall(r *http.Request, call *Call) func() response {
	if r.Header.Get("X-Amz-Target") != "" {
		return s.jsonCall(r, call)
	}
	g, unsigned := requestSignature(r)
	if g.service == "s3" {
		return s.s3Call(r, g, call)
	}
	body, params, err := readParams(r)
	if err == nil {
		err = unsigned
	}
	call.Service, call.Action = g.service, params.Get("Action")
	return func() response {
		if err != nil {
			return errorResponse(g.service, err)
		}
		who, err := s.authenticate(r, g, body)
		if err != nil {
			return errorResponse(g.service, err)
		}
		call.by(who)
		if err := s.throttled(g.service, call.Action, who.account); err != nil {
			return errorResponse(g.service, err)
		}
		if call.Action == "GetWebIdentityToken" && r.Host == globalSTS {
			return errorResponse(g.service, newError(http.StatusBadRequest, "InvalidAction", "%s is not available on the global endpoint", call.Action))
		}
		if g.service == elbService {
			return s.elbCall(caller{who, g.region}, params)
		}
		act, err := services[g.service].find(params)
		if err != nil {
			return errorResponse(g.service, err)
		}
		result, err := act.run(s, caller{who, g.region}, params)
		if err != nil {
			return errorResponse(g.service, err)
		}
		return xmlResult(g.service, call.Action, result)
	}
}

// readParams returns the body, and the parameters in the query and in a form body. A repeated parameter is an error.
func readParams(r *http.Request) ([]byte, url.Values, *apiError) {
	if r.Method != http.MethodPost && r.Method != http.MethodGet {
		return nil, nil, newError(http.StatusMethodNotAllowed, "MethodNotAllowed", "The method %s is not allowed.", r.Method)
	}
	body, refused := readBody(r)
	if refused != nil {
		return nil, nil, refused
	}
	params, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, nil, newError(http.StatusBadRequest, "MalformedQueryString", "The query string contains a syntax error")
	}
	if len(body) > 0 {
		kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
		form, err := url.ParseQuery(string(body))
		if kind != "application/x-www-form-urlencoded" || err != nil {
			return nil, nil, newError(http.StatusBadRequest, "MalformedInput", "The body is not a form of type application/x-www-form-urlencoded")
		}
		for name, values := range form {
			params[name] = append(params[name], values...)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(params)) {
		if len(params[name]) > 1 {
			return nil, nil, validationError("Parameter %q was given %d times", name, len(params[name]))
		}
	}
	return body, params, nil
}

func readBody(r *http.Request) ([]byte, *apiError) {
	body, err := io.ReadAll(io.LimitReader(r.Body, maxBody+1))
	if err != nil {
		return nil, newError(http.StatusBadRequest, "MalformedHttpRequest", "The body cannot be read: %s", err)
	}
	if len(body) > maxBody {
		return nil, newError(http.StatusRequestEntityTooLarge, "RequestEntityTooLarge", "The body is larger than %d bytes.", maxBody)
	}
	return body, nil
}

// find returns the action in params. Unsupported parameters are an error.
func (svc service) find(params url.Values) (action, *apiError) {
	name, version := params.Get("Action"), params.Get("Version")
	if name == "" {
		return action{}, newError(http.StatusBadRequest, "MissingAction", "The request must contain the parameter Action.")
	}
	act, ok := svc.actions[name]
	if !ok || version != svc.version {
		if version == "" {
			version = "NO_VERSION_SPECIFIED"
		}
		return action{}, newError(http.StatusBadRequest, "InvalidAction",
			"Could not find operation %s for version %s in the local AWS", name, version)
	}
	for _, param := range slices.Sorted(maps.Keys(params)) {
		if param != "Action" && param != "Version" && !slices.Contains(act.params, listIndex().ReplaceAllString(param, ".N$1")) {
			return action{}, validationError("The local AWS does not support %s with the parameter %q", name, param)
		}
	}
	return act, nil
}

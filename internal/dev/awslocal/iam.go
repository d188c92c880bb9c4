package awslocal

import (
	"encoding/xml"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

type tag struct{ Key, Value string }

type getRoleResult struct {
	XMLName xml.Name `xml:"GetRoleResult"`
	Role    roleDetail
}

type roleDetail struct {
	Path                     string
	AssumeRolePolicyDocument string // percent-encoded JSON
	MaxSessionDuration       int    // seconds
	RoleID                   string `xml:"RoleId"`
	RoleName                 string
	Arn                      string
	CreateDate               time.Time
	Tags                     *tagList
}

type getUserResult struct {
	XMLName xml.Name `xml:"GetUserResult"`
	User    userDetail
}

type userDetail struct {
	Path       string
	UserName   string
	Arn        string
	UserID     string `xml:"UserId"`
	CreateDate time.Time
	Tags       *tagList
}

// tagList is omitted in responses without tags.
type tagList struct {
	Member []tag `xml:"member"`
}

func newTagList(tags map[string]string) *tagList {
	if len(tags) == 0 {
		return nil
	}
	l := &tagList{}
	for _, key := range sortedKeys(tags) {
		l.Member = append(l.Member, tag{key, tags[key]})
	}
	return l
}

func (s *Server) getRole(who caller, params url.Values) (any, *apiError) {
	role, err := s.readable(who.principal, "role", "iam:GetRole", "roleName", params.Get("RoleName"))
	if err != nil {
		return nil, err
	}
	return getRoleResult{Role: role.detail()}, nil
}

// detail returns a role in the format of responses.
func (i *identity) detail() roleDetail {
	return roleDetail{
		Path:                     i.path,
		AssumeRolePolicyDocument: uriEncode(i.trustPolicy()),
		MaxSessionDuration:       int(maxSession.Seconds()),
		RoleID:                   i.id,
		RoleName:                 i.name,
		Arn:                      i.arn,
		CreateDate:               i.created,
		Tags:                     newTagList(i.currentTags()),
	}
}

func (s *Server) getUser(who caller, params url.Values) (any, *apiError) {
	name := params.Get("UserName")
	if !params.Has("UserName") {
		if who.kind != "user" {
			return nil, validationError("Must specify userName when calling with non-User credentials")
		}
		name = who.name
	}
	user, err := s.readable(who.principal, "user", "iam:GetUser", "userName", name)
	if err != nil {
		return nil, err
	}
	return getUserResult{User: userDetail{
		Path:       user.path,
		UserName:   user.name,
		Arn:        user.arn,
		UserID:     user.id,
		CreateDate: user.created,
		Tags:       newTagList(user.tags),
	}}, nil
}

// readable returns a role or user in the caller's account. Without permission for action, the error is the same for
// existing and unknown names.
func (s *Server) readable(who principal, kind, action, field, name string) (*identity, *apiError) {
	if !namePattern.MatchString(name) {
		return nil, validationError("1 validation error detected: Value '%s' at '%s' failed to satisfy constraint: Member must satisfy regular expression pattern: [\\w+=,.@-]+", name, field)
	}
	found := s.directory.named(who.account, kind, name)
	arn := "arn:aws:iam::" + who.account + ":" + kind + "/" + name
	if found != nil {
		arn = found.arn
	}
	if !who.allowsWith(tagKeys(found), action, arn) {
		return nil, accessDenied(who, action, kind+" "+name+" because no identity-based policy allows the "+action+" action")
	}
	if found == nil {
		return nil, newError(http.StatusNotFound, "NoSuchEntity", "The %s with name %s cannot be found.", kind, name)
	}
	return found, nil
}

type simulatePolicyResult struct {
	XMLName     xml.Name     `xml:"SimulatePrincipalPolicyResult"`
	Evaluations []evaluation `xml:"EvaluationResults>member"`
}

type evaluation struct {
	Action   string `xml:"EvalActionName"`
	Resource string `xml:"EvalResourceName"`
	Decision string `xml:"EvalDecision"` // allowed, implicitDeny or explicitDeny

	AllowedByOrganization *bool `xml:"OrganizationsDecisionDetail>AllowedByOrganizations,omitempty"`
}

// simulatePrincipalPolicy checks the permissions of a role for actions on resources, or on "*" without resources.
func (s *Server) simulatePrincipalPolicy(who caller, params url.Values) (any, *apiError) {
	arn := params.Get("PolicySourceArn")
	if !who.allows("iam:SimulatePrincipalPolicy", arn) {
		return nil, accessDenied(who.principal, "iam:SimulatePrincipalPolicy", "resource: "+arn+" because no identity-based policy allows the iam:SimulatePrincipalPolicy action")
	}
	role := s.directory.role(arn)
	if role == nil {
		return nil, newError(http.StatusNotFound, "NoSuchEntity", "The principal with ARN %s cannot be found.", arn)
	}
	resources := members(params, "ResourceArns")
	if len(resources) == 0 {
		resources = []string{"*"}
	}
	byOrganization, err := s.simulateOrganization(role.account, params)
	if err != nil {
		return nil, err
	}

	var result simulatePolicyResult
	for _, action := range members(params, "ActionNames") {
		for _, resource := range resources {
			decision := "implicitDeny"
			if _, allowed := role.permission(tagKeys(s.directory.role(resource)), action, resource); allowed {
				decision = "allowed"
			}
			if byOrganization != nil && !*byOrganization {
				decision = "explicitDeny"
			}
			result.Evaluations = append(result.Evaluations, evaluation{action, resource, decision, byOrganization})
		}
	}
	return result, nil
}

// members returns the list parameter with a name.
func members(params url.Values, name string) (list []string) {
	for i := 1; params.Has(name + ".member." + strconv.Itoa(i)); i++ {
		list = append(list, params.Get(name+".member."+strconv.Itoa(i)))
	}
	return list
}

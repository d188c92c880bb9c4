package awsiam

import (
	"reflect"
	"strings"
	"testing"
)

// roleResponse is a response of IAM with all fields of a role.
const roleResponse = `<GetRoleResponse xmlns="https://iam.amazonaws.com/doc/2010-05-08/">
  <GetRoleResult>
    <Role>
      <Path>/consul-ecs/</Path>
      <AssumeRolePolicyDocument>%7B%22Version%22%3A%222012-10-17%22%7D</AssumeRolePolicyDocument>
      <MaxSessionDuration>3600</MaxSessionDuration>
      <RoleId>AROAEXAMPLEID0000001</RoleId>
      <RoleLastUsed/>
      <PermissionsBoundary>
        <PermissionsBoundaryType>Policy</PermissionsBoundaryType>
        <PermissionsBoundaryArn>arn:aws:iam::123456789012:policy/limit</PermissionsBoundaryArn>
      </PermissionsBoundary>
      <RoleName>ecs-task-web</RoleName>
      <Tags>
        <member><Key>team</Key><Value>eng</Value></member>
        <member><Value></Value><Key>empty</Key></member>
      </Tags>
      <Arn>arn:aws:iam::123456789012:role/consul-ecs/ecs-task-web</Arn>
      <CreateDate>2030-01-02T03:04:05Z</CreateDate>
    </Role>
  </GetRoleResult>
  <ResponseMetadata><RequestId>1</RequestId></ResponseMetadata>
</GetRoleResponse>
`

var userResponse = strings.NewReplacer("GetRole", "GetUser", "<Role>", "<User>", "</Role>", "</User>", "RoleId", "UserId").
	Replace(roleResponse)

func TestParseEntity_AllFields(t *testing.T) {
	want := entity{
		arn: "arn:aws:iam::123456789012:role/consul-ecs/ecs-task-web", path: "/consul-ecs/", id: "AROAEXAMPLEID0000001",
		tags: map[string]string{"team": "eng", "empty": ""},
	}
	for action, body := range map[string]string{actionGetRole: roleResponse, actionGetUser: userResponse} {
		if got, err := parseEntity([]byte(body), action); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("parseEntity(%s) = %+v, %v, want %+v", action, got, err, want)
		}
	}
}

func TestParseEntity_Duplicates(t *testing.T) {
	for _, element := range []string{
		"<Path>/consul-ecs/</Path>", "<RoleId>AROAEXAMPLEID0000001</RoleId>", "<Key>team</Key>", "<Value>eng</Value>",
		"<member><Key>team</Key><Value>eng</Value></member>",
	} {
		if got, err := parseEntity([]byte(strings.Replace(roleResponse, element, element+element, 1)), actionGetRole); err == nil {
			t.Errorf("parseEntity() with %s twice = %+v, want an error", element, got)
		}
	}
}

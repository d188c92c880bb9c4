package awsiam

import (
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"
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

var userResponse = strings.NewReplacer("GetRole", "GetUser", "<Role>", "<User>", "</Role>", "</User>", "RoleId", "UserId").Replace(roleResponse)

func TestScan_UsualResponses(t *testing.T) {
	if _, ok := scanIdentity([]byte(stsReply)); !ok {
		t.Error("GetCallerIdentity needs encoding/xml")
	}
	for _, c := range []struct{ body, action string }{
		{iamReply, actionGetRole}, {roleResponse, actionGetRole}, {userResponse, actionGetUser},
		{strings.ReplaceAll(strings.Split(roleResponse, "<Tags>")[0]+"<Tags/>"+strings.Split(roleResponse, "</Tags>")[1], "\n", ""), actionGetRole},
	} {
		if _, ok := scanEntity([]byte(c.body), c.action); !ok {
			t.Errorf("needs encoding/xml: %s", c.body)
		}
	}
}

// checkScans compares the results of scanIdentity and scanEntity with those of encoding/xml.
func checkScans(t interface{ Fatalf(string, ...any) }, body string) {
	if got, ok := scanIdentity([]byte(body)); ok {
		if want, err := decodeIdentity([]byte(body)); err != nil || got != want {
			t.Fatalf("scanned %+v, decoded %+v, %v\n%s", got, want, err, body)
		}
	}
	for _, action := range []string{actionGetRole, actionGetUser} {
		if got, ok := scanEntity([]byte(body), action); ok {
			if want, err := decodeEntity([]byte(body), action); err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("scanned %+v, decoded %+v, %v\n%s", got, want, err, body)
			}
		}
	}
}

// TestScan_ChangedResponses changes valid responses in random places. Many of the results are still valid.
func TestScan_ChangedResponses(t *testing.T) {
	pieces := []string{
		"", " ", "\n", "\r", "a", "0", "<", ">", "/", "</", "/>", `"`, "'", "&", "&amp;", "&#65;", "]]>", "<![CDATA[a]]>", "<!-- a -->", "<?a b?>", `<?xml version="1.0"?>`,
		"ü", "\x00", "\x7f", "\xff", ":", "=", "<Arn>a</Arn>", "<Arn><a/></Arn>", "<a>b</a>", "<Path/>", "<RoleId>a</RoleId>", "<UserId></UserId>", "<Account>1</Account>",
		"<Tags><member><Key>a</Key><Value>b</Value></member></Tags>", "<member></member>", "<member>", "</member>", "<Key>team</Key>", "<Value>c</Value>",
		"<Role>", "</Role>", "<User></User>", ` xmlns="b"`, ` xmlns:a="b"`, "a:", "</GetRoleResponse>", "<GetRoleResult></GetRoleResult>",
	}
	responses := []string{stsReply, iamReply, roleResponse, userResponse}
	rapid.Check(t, func(t *rapid.T) {
		body := rapid.SampledFrom(responses).Draw(t, "response")
		for range rapid.IntRange(1, 3).Draw(t, "changes") {
			at := rapid.IntRange(0, len(body)).Draw(t, "at")
			if near := strings.IndexAny(body[at:], "<>"); near >= 0 && rapid.Bool().Draw(t, "beside a tag") {
				at += near + rapid.IntRange(0, 1).Draw(t, "after")
			}
			removed := min(rapid.SampledFrom([]int{0, 0, 0, 1, 5}).Draw(t, "removed"), len(body)-at)
			body = body[:at] + rapid.SampledFrom(pieces).Draw(t, "piece") + body[at+removed:]
		}
		checkScans(t, body)
	})
}

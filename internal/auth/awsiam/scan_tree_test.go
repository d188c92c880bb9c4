package awsiam

import (
	"encoding/xml"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// lastUsedResponse is a response of IAM in the order of its documentation, with a date of the last use.
const lastUsedResponse = `<GetRoleResponse xmlns="https://iam.amazonaws.com/doc/2010-05-08/">
  <GetRoleResult>
    <Role>
      <Path>/</Path>
      <AssumeRolePolicyDocument>%7B%7D</AssumeRolePolicyDocument>
      <MaxSessionDuration>3600</MaxSessionDuration>
      <RoleId>AROAEXAMPLEID0000001</RoleId>
      <RoleLastUsed><LastUsedDate>2030-01-02T03:04:05Z</LastUsedDate><Region>us-west-2</Region></RoleLastUsed>
      <RoleName>web</RoleName>
      <Tags><member><Key>a</Key><Value>1</Value></member><member><Key>b</Key><Value/></member><member><Key>A</Key><Value> 1 </Value></member></Tags>
      <Arn>arn:aws:iam::123456789012:role/web</Arn>
      <CreateDate>2030-01-02T03:04:05Z</CreateDate>
    </Role>
  </GetRoleResult>
  <ResponseMetadata><RequestId>7a62c49f-347e-4fc4-9331-6e8eEXAMPLE</RequestId></ResponseMetadata>
</GetRoleResponse>`

// element is an element of an XML document. The text comes before the children.
type element struct {
	XMLName  xml.Name
	Text     string     `xml:",chardata"`
	Children []*element `xml:",any"`
}

// all returns e and all elements in it.
func (e *element) all() []*element {
	list := []*element{e}
	for _, c := range e.Children {
		list = append(list, c.all()...)
	}
	return list
}

func (e *element) clone() *element {
	c := *e
	c.Children = nil
	for _, child := range e.Children {
		c.Children = append(c.Children, child.clone())
	}
	return &c
}

// write appends e. Empty elements are self-closing if short is set.
func (e *element) write(out *strings.Builder, short bool) {
	name := e.XMLName.Local
	if short && e.Text == "" && e.Children == nil {
		out.WriteString("<" + name + "/>")
		return
	}
	out.WriteString("<" + name + ">" + e.Text)
	for _, c := range e.Children {
		c.write(out, short)
	}
	out.WriteString("</" + name + ">")
}

// changeTree removes, repeats, moves, nests, empties or renames an element.
func changeTree(t *rapid.T, root *element) {
	all := root.all()
	parent := rapid.SampledFrom(all).Draw(t, "parent")
	if len(parent.Children) == 0 {
		return
	}
	i := rapid.IntRange(0, len(parent.Children)-1).Draw(t, "child")
	child := parent.Children[i]
	remove := func() { parent.Children = slices.Delete(parent.Children, i, i+1) }
	switch rapid.SampledFrom([]string{"remove", "repeat", "move", "nest", "unwrap", "empty", "rename", "text"}).Draw(t, "change") {
	case "remove":
		remove()
	case "repeat":
		parent.Children = slices.Insert(parent.Children, rapid.IntRange(0, len(parent.Children)).Draw(t, "at"), child.clone())
	case "move":
		remove()
		to := rapid.SampledFrom(root.all()).Draw(t, "to")
		to.Children = slices.Insert(to.Children, rapid.IntRange(0, len(to.Children)).Draw(t, "at"), child)
	case "nest":
		parent.Children[i] = &element{XMLName: child.XMLName, Children: []*element{child}}
	case "unwrap":
		parent.Children = slices.Replace(parent.Children, i, i+1, child.Children...)
	case "empty":
		child.Text, child.Children = "", nil
	case "rename":
		name := rapid.SampledFrom(all).Draw(t, "name").XMLName.Local
		child.XMLName.Local = rapid.SampledFrom([]string{name, strings.ToLower(name), strings.ToUpper(name), name + "s", "a:" + name}).Draw(t, "spelling")
	case "text":
		child.Text = rapid.SampledFrom([]string{"a", " ", "\n", "a\tb", "~", `"'=/`, "&lt;", "&#x41;", "ü", "\r\n", "]]"}).Draw(t, "text")
	}
}

// TestScan_ChangedElements changes the elements of valid responses. All documents are well-formed.
func TestScan_ChangedElements(t *testing.T) {
	var trees []*element
	for _, body := range []string{stsReply, iamReply, roleResponse, userResponse, lastUsedResponse} {
		root := new(element)
		if err := xml.Unmarshal([]byte(body), root); err != nil {
			t.Fatal(err)
		}
		for _, e := range root.all() {
			if len(e.Children) > 0 {
				e.Text = ""
			}
		}
		trees = append(trees, root)
	}
	scanned := 0
	rapid.Check(t, func(t *rapid.T) {
		root := rapid.SampledFrom(trees).Draw(t, "response").clone()
		for range rapid.IntRange(0, 4).Draw(t, "changes") {
			changeTree(t, root)
		}
		var out strings.Builder
		root.write(&out, rapid.Bool().Draw(t, "short"))
		body := out.String() + rapid.SampledFrom([]string{"", "\n", " \t\n", "a", "\x00", "<a/>", "\r\n"}).Draw(t, "end")
		checkScans(t, body)
		if _, ok := scanIdentity([]byte(body)); ok {
			scanned++
		} else if _, ok := scanEntity([]byte(body), actionGetRole); ok {
			scanned++
		}
	})
	if scanned == 0 {
		t.Error("no document was scanned")
	}
}

//go:build ci || release

package terraform

import (
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/lictor/lictor/test/support/tier"
)

const boundary = "arn:aws:iam::" + account + ":policy/company/boundary"

// terraformDirectories returns all directories under deploy that have Terraform files.
func terraformDirectories(t *testing.T) (directories []string) {
	err := filepath.WalkDir("..", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.Name() == ".terraform", entry.Name() == "node_modules":
			return fs.SkipDir
		case strings.HasSuffix(path, ".tf") && !slices.Contains(directories, filepath.Dir(path)):
			directories = append(directories, filepath.Dir(path))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return directories
}

// withBoundary returns a context in which only the boundary has a value: own as the module's variable, and shared in mesh.
func withBoundary(m *module, own, shared cty.Value) *hcl.EvalContext {
	mesh := object("permissions_boundary", shared)
	context := &hcl.EvalContext{Variables: map[string]cty.Value{
		"var":    cty.ObjectVal(map[string]cty.Value{"permissions_boundary": own, "mesh": mesh}),
		"module": object("mesh", object("settings", mesh)),
	}}
	for _, b := range m.blocks {
		if local := b.Body.Attributes["permissions_boundary"]; b.Type == "locals" && local != nil {
			context.Variables["local"] = object("permissions_boundary", plan{module: m}.evaluate(local, context))
		}
	}
	return context
}

// needsBoundary reports whether a block is a role, or calls a module that takes a boundary and does not get it through mesh.
func needsBoundary(m *module, b *hclsyntax.Block) bool {
	if b.Type != "module" {
		return b.Type == "resource" && b.Labels[0] == "aws_iam_role"
	}
	source := plan{module: m}.evaluate(b.Body.Attributes["source"], nil).AsString()
	caller := strings.Replace(m.name, "../acceptance", "example", 1) // its files are copied there
	called := read(m.t, filepath.Join(caller, source))
	return called.named("variable")["permissions_boundary"] != nil && b.Body.Attributes["mesh"] == nil
}

func TestBoundary_EveryTerraformRole(t *testing.T) {
	tier.In(t, "ci:long")
	found := 0
	for _, directory := range terraformDirectories(t) {
		m := read(t, directory)
		context := withBoundary(m, cty.StringVal(boundary), cty.StringVal(boundary))
		for _, b := range m.blocks {
			if !needsBoundary(m, b) {
				continue
			}
			found++
			argument := b.Body.Attributes["permissions_boundary"]
			if argument == nil || plain(t, plan{module: m}.evaluate(argument, context)) != boundary {
				t.Errorf("%s: %s does not get the permissions boundary", directory, address(b))
			}
		}
	}
	if found == 0 {
		t.Error("found no role")
	}
}

func TestBoundary_FromMesh(t *testing.T) {
	tier.In(t, "ci:long")
	mesh := controlPlane(t, `"permissions_boundary": "`+boundary+`"`).value("output.mesh", "value")
	settings := read(t, "mesh").variables(string(must(json.Marshal(map[string]any{"mesh": mesh}))))
	shared := settings.GetAttr("mesh").GetAttr("permissions_boundary")
	cases := map[cty.Value]string{cty.NullVal(cty.String): boundary, cty.StringVal("arn:own"): "arn:own", cty.StringVal(""): ""}
	for _, name := range []string{"gateway", "controller"} {
		for own, want := range cases {
			context := withBoundary(read(t, name), own, shared)
			if got := plain(t, context.Variables["local"].GetAttr("permissions_boundary")); got != want {
				t.Errorf("%s with the variable %#v has the boundary %v, want %q", name, own, got, want)
			}
		}
	}
}

func TestBoundary_EveryCloudFormationRole(t *testing.T) {
	tier.In(t, "ci:long")
	for _, file := range must(os.ReadDir("../cloudformation")) {
		for value, want := range map[string]any{"": nil, boundary: boundary} {
			template := readTemplate(t, file.Name(), map[string]any{
				"PermissionsBoundary": value, "lictor-task-policy": "", "lictor-execution-policy": "",
			})
			for id, resource := range template.Resources {
				if resource.Type != "AWS::IAM::Role" {
					continue
				}
				if got := template.properties(id)["PermissionsBoundary"]; got != want {
					t.Errorf("%s with PermissionsBoundary=%q: %s has the boundary %v, want %v", file.Name(), value, id, got, want)
				}
			}
		}
	}
}

func TestBoundary_ManualHasAllActions(t *testing.T) {
	tier.In(t, "ci:long")
	_, section, _ := strings.Cut(string(must(os.ReadFile("../../docs/reference/iam-permissions.md"))), "## Roles\n")
	section, _, _ = strings.Cut(section, "\n#")
	notLimited := []string{
		"sts:AssumeRole", "sts:GetCallerIdentity", // by ECS; allowed for everybody
		"s3:GetObjectVersion", // denied by the bucket
	}
	action := regexp.MustCompile(`"((?:acm-pca|codedeploy|ec2|ecr|ecs|iam|kms|logs|s3|secretsmanager|ssm|ssmmessages|sts):[A-Z][a-z]\w*)"`)
	for _, file := range must(filepath.Glob("*/*.tf")) {
		for _, match := range action.FindAllStringSubmatch(string(must(os.ReadFile(file))), -1) {
			if !slices.Contains(notLimited, match[1]) && !strings.Contains(section, "`"+match[1]+"`") {
				t.Errorf("%s grants %s, which the manual does not list for a boundary", file, match[1])
			}
		}
	}
}

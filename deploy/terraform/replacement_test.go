//go:build ci || release

package terraform

import (
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/lictor/lictor/test/support/tier"
)

func ignoresChanges(resource *hclsyntax.Body, argument string) bool {
	return slices.ContainsFunc(resource.Blocks, func(b *hclsyntax.Block) bool {
		list := b.Body.Attributes["ignore_changes"]
		return list != nil && slices.ContainsFunc(list.Expr.Variables(), func(v hcl.Traversal) bool { return v.RootName() == argument })
	})
}

// readsData reports whether an expression uses a data source, also through local values.
func (m *module) readsData(expr hcl.Expression) bool {
	return slices.ContainsFunc(expr.Variables(), func(v hcl.Traversal) bool {
		return v.RootName() == "data" || v.RootName() == "local" && slices.ContainsFunc(m.blocks, func(b *hclsyntax.Block) bool {
			local := b.Body.Attributes[v[1].(hcl.TraverseAttr).Name]
			return b.Type == "locals" && local != nil && m.readsData(local.Expr)
		})
	})
}

// With depends_on on a module, a plan does not know its data sources.
func TestReplacement_NotByDataSources(t *testing.T) {
	tier.In(t, "ci:long")
	updatedInPlace := []string{"aws_iam_role_policy.policy", "aws_kms_key.policy", "aws_s3_bucket_policy.policy", "aws_lb.subnets"}
	for _, name := range []string{"control-plane", "controller", "execution", "gateway", "sidecar"} {
		m := read(t, name)
		var check func(resource *hclsyntax.Block, body *hclsyntax.Body)
		check = func(resource *hclsyntax.Block, body *hclsyntax.Body) {
			for key, a := range body.Attributes {
				if key == "depends_on" { // it orders the apply, and has no value that a plan compares
					continue
				}
				if m.readsData(a.Expr) && !ignoresChanges(resource.Body, key) && !slices.Contains(updatedInPlace, resource.Labels[0]+"."+key) {
					t.Errorf("%s: %s of %s uses a data source, which may replace it", name, key, address(resource))
				}
			}
			for _, b := range body.Blocks {
				if b.Type != "lifecycle" && b.Type != "provisioner" { // neither is part of a plan's comparison
					check(resource, b.Body)
				}
			}
		}
		for _, b := range m.blocks {
			if b.Type == "resource" {
				check(b, b.Body)
			}
		}
	}
}

func TestReplacement_KeysAreProtected(t *testing.T) {
	tier.In(t, "ci:long")
	m := read(t, "control-plane")
	const guard = "resource.terraform_data.deletion_protection"
	protected := uses(m.body(guard))
	for _, v := range m.body(guard, "lifecycle").Attributes["replace_triggered_by"].Expr.Variables() {
		protected = append(protected, uses(m.body("resource.terraform_data."+v[1].(hcl.TraverseAttr).Name))...)
	}
	for _, b := range m.blocks {
		if name := strings.Join(b.Labels, "."); strings.HasPrefix(name, "aws_kms_key.") && !slices.Contains(protected, name) {
			t.Errorf("deletion_protection allows the replacement of %s", name)
		}
	}
}

// test/interop/terraform/removed.py removes the module's block with Terraform.
func TestRemoval_BucketGuardsData(t *testing.T) {
	tier.In(t, "ci:long")
	const bucket = "resource.aws_s3_bucket.state"
	p := controlPlane(t)
	p.want(false, bucket, "force_destroy")

	dependsOn := p.body(bucket).Attributes["depends_on"]
	if dependsOn == nil {
		t.Fatal("the bucket has no depends_on")
	}
	var guarded []string
	for _, v := range dependsOn.Expr.Variables() {
		guarded = append(guarded, v.RootName()+"."+v[1].(hcl.TraverseAttr).Name)
	}
	withData := []string{"aws_kms_key", "aws_secretsmanager_secret", "aws_cloudwatch_log_group"}
	for _, b := range p.blocks {
		name := strings.Join(b.Labels, ".")
		if b.Type == "resource" && slices.Contains(withData, b.Labels[0]) && !slices.Contains(guarded, name) {
			t.Errorf("the bucket does not depend on %s, so removing the module's block deletes it", name)
		}
	}
}

// With create_before_destroy, the old and the new one exist at the same time.
func TestReplacement_CertificateChangesNames(t *testing.T) {
	tier.In(t, "ci:long")
	tcp := controlPlane(t, `"load_balancer": {"clients": []}`)
	tls := controlPlane(t, `"load_balancer": {"clients": [], "certificate": "arn:c"}`)
	for _, resource := range []string{"resource.aws_lb.api", "resource.aws_lb_target_group.api"} {
		if name := tcp.value(resource, "name"); name == tls.value(resource, "name") {
			t.Errorf("%s is named %s with and without a certificate", resource, name)
		}
	}
}

func TestReplacement_NotByGatewayPort(t *testing.T) {
	tier.In(t, "ci:long")
	if !ignoresChanges(read(t, "gateway").body("resource.aws_lb_target_group.gateway"), "port") {
		t.Error("another gateway_port replaces the target group with an empty one")
	}
}

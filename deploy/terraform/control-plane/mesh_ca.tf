# The root key of a new cluster's mesh CA: docs/mesh/certificates.md#ca-providers. Snapshots name it, so no variable replaces it.
resource "aws_kms_key" "mesh_ca" {
  #checkov:skip=CKV_AWS_7:KMS cannot rotate an asymmetric key. Another key is another root.
  description              = "Mesh CA of the Lictor cluster ${var.name}"
  key_usage                = "SIGN_VERIFY"
  customer_master_key_spec = "ECC_NIST_P256"
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [
      { Sid = "IAMPolicies", Effect = "Allow", Principal = { AWS = local.account_root }, Action = "kms:*", Resource = "*" },
      # Whoever signs can impersonate any service. The pattern also matches the role of a rebuilt cluster with this name.
      {
        Sid       = "DenyOtherSigners", Effect = "Deny", Principal = "*", Action = "kms:Sign", Resource = "*"
        Condition = { ArnNotLike = { "aws:PrincipalArn" = replace(local.account_root, ":root", ":role/${var.name}-server-*") } }
      },
    ]
  })
}

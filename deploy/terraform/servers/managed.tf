# What managed servers have besides their data. lictor ecs-server uses it: docs/decisions/0055-managed-servers.md.
data "aws_partition" "current" {}

# Terraform creates them without values, and the first server fills them: no value enters the state.
#trivy:ignore:AWS-0098 With another key each execution role would need that key for the CA's certificate.
resource "aws_secretsmanager_secret" "generated" {
  #checkov:skip=CKV_AWS_149:With another key each execution role would need that key for the CA's certificate.
  #checkov:skip=CKV2_AWS_57:The servers renew certificates themselves, and the token's rotation needs a deployment.
  for_each    = var.secrets == null ? { ca_cert = "ca-cert", ca_key = "ca-key", gossip_key = "gossip-key", management_token = "management-token" } : {}
  name_prefix = "${var.name}-${each.value}-"
}

resource "aws_efs_access_point" "shared" {
  count          = local.managed ? 1 : 0
  file_system_id = aws_efs_file_system.data.id

  posix_user {
    uid = 65532
    gid = 65532
  }

  root_directory {
    path = "/shared"

    creation_info {
      owner_uid   = 65532
      owner_gid   = 65532
      permissions = "0700"
    }
  }
}

#trivy:ignore:AWS-0089 Access logs need a second bucket. CloudTrail's data events can record access.
resource "aws_s3_bucket" "backups" {
  #checkov:skip=CKV_AWS_18:Access logs need a second bucket. CloudTrail's data events can record access.
  #checkov:skip=CKV_AWS_144:A replica would be a second copy of all secrets.
  #checkov:skip=CKV2_AWS_62:Nothing consumes notifications.
  count         = local.managed ? 1 : 0
  bucket_prefix = "${substr(replace(lower(var.name), "_", "-"), 0, 28)}-backups-"
  force_destroy = var.destroy_backups
}

resource "aws_s3_bucket_public_access_block" "backups" {
  count                   = length(aws_s3_bucket.backups)
  bucket                  = aws_s3_bucket.backups[0].id
  block_public_acls       = true
  block_public_policy     = true
  ignore_public_acls      = true
  restrict_public_buckets = true
}

resource "aws_s3_bucket_server_side_encryption_configuration" "backups" {
  count  = length(aws_s3_bucket.backups)
  bucket = aws_s3_bucket.backups[0].id

  rule {
    apply_server_side_encryption_by_default {
      sse_algorithm     = var.backup_kms_key == null ? "AES256" : "aws:kms"
      kms_master_key_id = var.backup_kms_key
    }
  }
}

# A server can overwrite a snapshot, but not delete its earlier version.
resource "aws_s3_bucket_versioning" "backups" {
  count  = length(aws_s3_bucket.backups)
  bucket = aws_s3_bucket.backups[0].id

  versioning_configuration {
    status = "Enabled"
  }
}

resource "aws_s3_bucket_lifecycle_configuration" "backups" {
  #checkov:skip=CKV_AWS_300:The rule aborts failed uploads below the prefix that the servers write to.
  count  = length(aws_s3_bucket.backups)
  bucket = aws_s3_bucket_versioning.backups[0].bucket

  rule {
    id     = "retention"
    status = "Enabled"

    filter {
      prefix = "consul-snapshot/"
    }

    expiration {
      days = var.backup_days
    }

    noncurrent_version_expiration {
      noncurrent_days = 7
    }

    abort_incomplete_multipart_upload {
      days_after_initiation = 1
    }
  }
}

resource "aws_iam_role" "server" {
  count       = local.managed ? 1 : 0
  name_prefix = "${substr(var.name, 0, 30)}-task-"

  permissions_boundary = var.permissions_boundary

  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Principal = { Service = "ecs-tasks.amazonaws.com" }, Action = "sts:AssumeRole" }]
  })
}

locals {
  bucket   = try(aws_s3_bucket.backups[0].id, "")
  s3       = "arn:${data.aws_partition.current.partition}:s3:::"
  own_arns = [for arn in values(local.secrets) : arn if arn != null]
  statements = concat(
    [
      # An ARN without its six random characters means a secret, too.
      { Action = ["secretsmanager:GetSecretValue"], Resource = concat(local.own_arns, [for arn in local.own_arns : "${arn}-??????" if var.secrets != null]) },
      { Action = ["s3:ListBucket"], Resource = ["${local.s3}${local.bucket}"] },
      { Action = ["s3:GetObject", "s3:PutObject", "s3:AbortMultipartUpload"], Resource = ["${local.s3}${local.bucket}/*"] },
    ],
    [for s in [{ Action = ["secretsmanager:PutSecretValue"], Resource = local.own_arns }] : s if var.secrets == null],
    [for s in [{ Action = ["kms:GenerateDataKey", "kms:Decrypt"], Resource = [var.backup_kms_key] }] : s if var.backup_kms_key != null],
    [for object in [var.restore_from] : { Action = ["s3:GetObject"], Resource = ["${local.s3}${trimprefix(object, "s3://")}"] } if can(regex("^s3://", object))],
    [for s in [{
      Action   = ["ssmmessages:CreateControlChannel", "ssmmessages:CreateDataChannel", "ssmmessages:OpenControlChannel", "ssmmessages:OpenDataChannel"]
      Resource = ["*"]
    }] : s if var.session_manager],
  )
}

resource "aws_iam_role_policy" "server" {
  count  = length(aws_iam_role.server)
  name   = "server"
  role   = aws_iam_role.server[0].id
  policy = jsonencode({ Version = "2012-10-17", Statement = [for s in local.statements : merge({ Effect = "Allow" }, s)] })
}

variable "audit_reports" {
  description = "Whether the audit log records the accepted status reports of sidecars and controllers. Denied and failed ones are always recorded."
  type        = bool
  default     = false
  nullable    = false
}

locals {
  audit_sink = {
    type               = "file"
    format             = "json"
    path               = "/dev/stdout"
    delivery_guarantee = "best-effort"
    exclude            = concat(var.audit_reads ? [] : ["GET"], var.audit_reports ? [] : ["accepted-reports"])
  }
}

variable "release" {
  description = "Image tag, as printed by lictor publish."
  type        = string
  default     = "0.8.0"
}

variable "cluster" {
  description = "Name of the ECS cluster in which the servers run."
  type        = string
  default     = "private"
}

variable "existing_cluster" {
  description = "Whether the ECS cluster is one that you have. The example then neither creates nor deletes it."
  type        = bool
  default     = false
}

variable "other_clusters" {
  description = "Names of your other ECS clusters whose services join the mesh."
  type        = list(string)
  default     = []
}

variable "demo" {
  description = "Whether to run the services demo-web and demo-api."
  type        = bool
  default     = true
}

variable "image_prefix" {
  description = "The -prefix that you gave to lictor publish."
  type        = string
  default     = ""
}

variable "name" {
  description = "Passed to the variable of the same name in the control-plane module."
  type        = string
  default     = "private"
}

variable "deletion_protection" {
  description = "Passed to the variable of the same name in the control-plane module."
  type        = bool
  default     = true
}

variable "snapshot_readers" {
  description = "Passed to the variable of the same name in the control-plane module."
  type        = list(string)
  default     = []
}

variable "restore_from" {
  description = "Passed to the variable of the same name in the control-plane module."
  type        = string
  default     = null
}

variable "allow_rollback" {
  description = "Passed to the variable of the same name in the control-plane module."
  type        = bool
  default     = true
}

variable "audit_reports" {
  description = "Passed to the variable of the same name in the control-plane module."
  type        = bool
  default     = false
}

variable "execution_roles" {
  description = "Passed to the variable of the same name in the control-plane module."
  type        = list(string)
  default     = []
}

variable "alarm_actions" {
  description = "Passed to the variable of the same name in the control-plane module."
  type        = list(string)
  default     = []
}

variable "alarm_emails" {
  description = "Passed to the variable of the same name in the control-plane module."
  type        = list(string)
  default     = []
}

variable "admins" {
  description = "Passed to the variable of the same name in the control-plane module."
  type        = list(string)
  default     = null
}

variable "operators" {
  description = "Passed to the variable of the same name in the control-plane module."
  type        = list(string)
  default     = []
}

variable "viewers" {
  description = "Passed to the variable of the same name in the control-plane module."
  type        = list(string)
  default     = []
}

variable "permissions_boundary" {
  description = "Passed to the variable of the same name in the control-plane module."
  type        = string
  default     = null
}

# The images follow the module's release, so that an upgrade changes only the pin of its source.
variable "image_registry" {
  description = "Registry and path of the images, such as ghcr.io/acme/lictor. Defaults to the ECR of the cluster's account and region, to which lictor publish pushes."
  type        = string
  default     = null

  validation {
    condition     = var.image_registry == null || can(regex("^[\\w.-]+(:[0-9]+)?(/[\\w.-]+)*/?$", var.image_registry))
    error_message = "image_registry must be a host with an optional path, such as ghcr.io/acme/lictor, without https:// or a tag."
  }
}

variable "image_tag" {
  description = "Tag of the images. Defaults to the module's release."
  type        = string
  default     = "0.8.0"
  nullable    = false

  validation {
    condition     = can(regex("^\\w[\\w.-]{0,127}$", var.image_tag))
    error_message = "image_tag must be only the tag, such as 0.8.0. For a whole name or a digest, set consul_image and consul_ecs_image."
  }
}

variable "consul_image" {
  description = "The image of the servers. Defaults to <image_registry>/consul:<image_tag>."
  type        = string
  default     = null
}

variable "consul_ecs_image" {
  description = "The image of the sidecars, passed on in the mesh output. Defaults to <image_registry>/consul-ecs:<image_tag>."
  type        = string
  default     = null
}

locals {
  # A caller's depends_on would make a data source unknown in a plan, and so replace every task definition.
  ecr_domain = local.partition == "aws-cn" ? "amazonaws.com.cn" : local.partition == "aws-eusc" ? "amazonaws.eu" : "amazonaws.com"
  ecr        = "${local.account}.dkr.ecr.${local.region}.${local.ecr_domain}"

  # The name of an image has no capitals, but that of its owner on GitHub can.
  registry = lower(trimsuffix(coalesce(var.image_registry, local.ecr), "/"))

  consul_image     = coalesce(var.consul_image, "${local.registry}/consul:${var.image_tag}")
  consul_ecs_image = coalesce(var.consul_ecs_image, "${local.registry}/consul-ecs:${var.image_tag}")
}

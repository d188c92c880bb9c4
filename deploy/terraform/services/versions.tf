terraform {
  required_version = ">= 1.5" # as the module sidecar
  required_providers {
    aws = {
      source  = "hashicorp/aws"
      version = ">= 5.77, < 7.0"
    }
  }
}

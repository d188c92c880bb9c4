terraform {
  required_version = ">= 1.5" # for the check block
  required_providers {
    aws = {
      source  = "hashicorp/aws"
      version = ">= 5.77, < 7.0" # older ones can replace a definition with a health check in every plan
    }
  }
}

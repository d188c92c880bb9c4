terraform {
  required_version = ">= 1.5" # for the check block
  required_providers {
    aws = {
      source  = "hashicorp/aws"
      version = ">= 5.0, < 7.0"
    }
  }
}

# Each module with little more than its required variables. The test links the directory modules.
terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

locals {
  cluster    = "arn:aws:ecs:us-west-2:123456789012:cluster/prod"
  subnets    = ["subnet-1", "subnet-2", "subnet-3"]
  containers = [{ name = "web", image = "web:1", portMappings = [{ containerPort = 8080 }] }]
}

module "control_plane" {
  source           = "./modules/control-plane"
  cluster          = local.cluster
  vpc              = "vpc-1"
  subnets          = local.subnets
  consul_image     = "consul:1"
  consul_ecs_image = "consul-ecs:1"
}

module "control_plane_options" {
  source                 = "./modules/control-plane"
  name                   = "options"
  cluster                = local.cluster
  vpc                    = "vpc-1"
  subnets                = local.subnets
  image_registry         = "registry.example.com/mesh"
  image_tag              = "1"
  audit_reports          = false
  execution_roles        = ["execution"]
  service_load_balancers = { shop = "sg-2" }
}

module "controller" {
  source          = "./modules/controller"
  mesh            = module.control_plane.mesh
  token_secret    = module.control_plane.management_token_secret
  cluster         = local.cluster
  subnets         = local.subnets
  security_groups = ["sg-1"]
}

module "gateway" {
  source          = "./modules/gateway"
  mesh            = module.control_plane.mesh
  kind            = "api-gateway"
  family          = "edge"
  cluster         = local.cluster
  subnets         = local.subnets
  security_groups = ["sg-1"]
  load_balancer   = { vpc = "vpc-1", subnets = local.subnets, clients = ["10.0.0.0/16"], listeners = [{ port = 8443 }] }
}

module "sidecar" {
  source                = "./modules/sidecar"
  mesh                  = module.control_plane.mesh
  service               = "web"
  container_definitions = local.containers
  iam_roles             = { task = "arn:aws:iam::123456789012:role/web", execution = "arn:aws:iam::123456789012:role/execution" }
}

module "names" {
  source                = "./modules/sidecar"
  mesh                  = module.control_plane.mesh
  service               = "web"
  container_definitions = local.containers
  name_ports            = [6379]
  proxy                 = "envoy"
}

module "options" {
  source                  = "./modules/sidecar"
  mesh                    = module.control_plane.mesh
  service                 = "web"
  container_definitions   = [merge(local.containers[0], { cpu = 256, healthCheck = { command = ["CMD", "/web", "-check"] } })]
  cluster                 = local.cluster
  vpc                     = "vpc-1"
  load_balancer_port      = 20080
  load_balancer_port_name = "sidecar"
  mesh_cpu                = 128
  sidecar_log_group       = "mesh"
  harden                  = false
  agents_wait             = false
  start_timeout           = 0
}

output "outputs" {
  value     = { mesh = module.control_plane.mesh, sidecar = module.sidecar, names = module.names, options = module.options, pipeline = module.control_plane_options.pipeline_settings }
  sensitive = true
}

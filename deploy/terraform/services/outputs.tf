output "services" {
  description = "The outputs of the module sidecar for each entry, such as services[\"web\"].container_definitions and .load_balancer."
  value       = module.sidecar
}

# What the module reads of services.yaml, as internal/model/servicesfile does. Only lictor apply validates the file.
#
# A service, and each of its fields, can be null. Each try covers both that and a missing field.
locals {
  has_file  = var.services_file != null
  documents = [for path in [var.services_file] : yamldecode(file(path)) if local.has_file]
  described = try(local.documents[0].services, {})

  http_protocols = ["http", "http2", "grpc"]
  serves_http    = try(contains(local.http_protocols, local.described[var.service].protocol), false)
  calls          = try(compact(local.described[var.service].calls), [])

  # A service's own fields describe its default port.
  called = flatten([for name in local.calls : concat(try([local.described[name]], []), try(values(local.described[name].ports), []))])
  called_ports = [for p in local.called : try(coalesce(p.port), 80) if(
    try(p.port, null) != null || try(contains(local.http_protocols, p.protocol), false)
  )]

  file_errors = [for name in distinct(concat([var.service], local.calls)) : (
    name == var.service
    ? "services_file: ${var.services_file} has no service \"${name}\": add it there, and run lictor apply first."
    : "services_file: it calls \"${name}\", but ${var.services_file} has no such service: add it there, and run lictor apply first."
  ) if local.has_file && !can(local.described[name])]
}

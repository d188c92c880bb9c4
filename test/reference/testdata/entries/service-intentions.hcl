Kind = "service-intentions"
Name = "api"

Sources = [
  { Name = "web", Action = "allow" },
  {
    Name = "reports"
    Permissions = [
      { Action = "allow", HTTP = { PathPrefix = "/orders", Methods = ["GET"] } },
      { Action = "deny", HTTP = { PathPrefix = "/" } },
    ]
  },
]

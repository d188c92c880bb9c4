accounts = ["123456789012"]
strict   = false

Kind             = "service-alarm"
Name             = "web"
ExpectedStatuses = ["3xx", "401"]
SlowAfter        = "1s"
FailedPercent    = 2
For              = "10m"

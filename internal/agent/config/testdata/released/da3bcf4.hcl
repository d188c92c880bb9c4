# What came with da3bcf4.
acl { tokens { control_plane = "66666666-7777-4888-8999-000000000000" } }

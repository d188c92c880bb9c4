package command

import "maps"

// Examples returns the examples in the help of commands, by the command's path: a line each, for a shell. Every command
// with arguments has at least two. Every command of lictor has two or three, each after a line with a comment. A test in
// cmd/lictor parses them all, and the scripts of test/e2e run some with "example".
func Examples() map[string]string { return maps.Clone(examples) }

var examples = map[string]string{
	"lictor apply": `# Show what would change.
lictor apply -plan mesh
# Apply the files in the directory mesh, after you confirm.
lictor apply mesh
# In a pipeline: do not ask, and delete the entries whose files you have removed.
lictor apply -yes -prune -owner shop mesh`,

	"lictor completion": `# Complete commands and flags in this bash session.
source <(lictor completion bash)
# Install the script for fish.
lictor completion fish >~/.config/fish/completions/lictor.fish`,

	"lictor connect": `# Open a shell that is connected to the servers in the ECS cluster prod.
lictor connect
# Run one command against the servers in the ECS cluster staging.
lictor connect -cluster staging lictor doctor api
# Call the service api from your laptop, with the name developers from call_as.
lictor connect lictor run -service developers -upstream api:8080 curl http://127.0.0.1:8080/health`,

	"lictor demo-proxy": `# Run the proxy of a task.
lictor demo-proxy -config-path envoy-bootstrap.json
# Do the same with the arguments that Envoy would get.
lictor demo-proxy --config-path envoy-bootstrap.json --allow-unknown-static-fields`,

	"lictor demo-service": `# Respond with "Hello from api."
lictor demo-service -name api 127.0.0.1:9091
# Run a second service, which forwards requests for /api to the first.
lictor demo-service -name web -upstream api=127.0.0.1:9091 127.0.0.1:9090`,

	"lictor deployment wait": `# Wait for the deployment of api that is running now, or starts soon.
lictor deployment wait api
# In a pipeline: name the revision that you have deployed.
lictor deployment wait -task-definition api:2 api
# For a service that does not speak HTTP, whose responses the mesh cannot judge.
lictor deployment wait -task-definition api:2 -allow-not-judged api`,

	"lictor dev": `# Run the demo until you press Ctrl-C.
lictor dev
# Check that Lictor works on this machine, and exit.
lictor dev -once
# Run your own task definitions in place of the demo.
lictor dev -task web.json -task api.json`,

	"lictor doctor": `# Find out why calls to or from api fail.
lictor doctor api
# Find out why the tasks of web do not start, or do not join the mesh.
lictor doctor -role web
# Check the servers and all tasks.
lictor doctor`,

	"lictor ecs-control-plane": `# Run the server, as the container's command.
lictor ecs-control-plane
# Check the server, as the container's health check.
lictor ecs-control-plane -check`,

	"lictor explain": `# Can web call api?
lictor explain web api
# Check one particular request.
lictor explain -method POST -header 'x-team: core' web api '/orders?new=1'`,

	"lictor export": `# Write the configuration to the directory mesh.
lictor export mesh
# Write only the entries of the namespace shop, as JSON.
lictor export -namespace shop -format json mesh`,

	"lictor import consul": `# Show what would be copied.
lictor import consul -from https://old.internal:8501 -from-token-file old.token -plan
# Copy it, after you confirm.
lictor import consul -from https://old.internal:8501 -from-token-file old.token`,

	"lictor import ecs": `# Prepare all services of prod. lictor.json has the output pipeline_settings of the servers' module.
lictor import ecs -cluster prod -config lictor.json -tool terraform -security-group sg-0a1b2c3d -o move
# Or begin with two services.
lictor import ecs -cluster prod -config lictor.json -tool terraform -security-group sg-0a1b2c3d -only web,stock -o pilot
# Add the remaining services later.
lictor import ecs -cluster prod -config lictor.json -tool terraform -security-group sg-0a1b2c3d -add -o pilot`,

	"lictor import finish": `# Before you stop lictor import consul -mesh, check that no old instance can still get calls.
lictor import finish -from https://old.internal:8501 -from-token-file old.token -plan
# Finish the migration, after you confirm.
lictor import finish -from https://old.internal:8501 -from-token-file old.token`,

	"lictor import shared-ca": `# Write the shared configuration to ca.json.
lictor import shared-ca -from https://old.internal:8501 -from-token-file old.token ca.json
# Do the same if a private CA has signed the HTTPS certificate of the old cluster.
lictor import shared-ca -from https://old.internal:8501 -from-token-file old.token -from-ca-file old-ca.pem ca.json`,

	"lictor leave": `# Show the plan. The directories mesh and names have your files for lictor apply.
lictor leave -cluster prod -plan mesh names
# Remove the mesh, and return to Service Connect in the namespace shop.
lictor leave -cluster prod -service-connect shop mesh names`,

	"lictor login": `# Log in with your current AWS credentials.
lictor login
# Log in to the servers in the ECS cluster staging, with the AWS profile operator.
lictor login -cluster staging -profile operator
# Print a token for Terraform, curl or the web UI.
lictor login -print-token`,

	"lictor logout": `# Log out.
lictor logout
# Log out of the servers in the ECS cluster staging.
lictor logout -cluster staging`,

	"lictor manual": `# Write the pages to the directory man.
lictor manual man
# Install the pages for your user.
lictor manual ~/.local/share/man/man1`,

	"lictor publish": `# Push the images to ECR, in the account and region of your AWS profile.
lictor publish
# Push to another region, into repositories whose names begin with mesh/.
lictor publish -region eu-west-1 -prefix mesh/
# Only write the images to the directory images.
lictor publish -output images`,

	"lictor revoke": `# Lock one task out of the mesh.
lictor revoke -task 3f9c2a71
# Give the tasks of web new certificates, and revoke the old ones.
lictor revoke -service web
# End the logins of a person, and deny new ones.
lictor revoke -person alice@example.com`,

	"lictor run": `# Run a smoke test that calls api at 127.0.0.1:1234. The servers are those of lictor.json.
lictor run -service reports -upstream api:1234 curl -fsS http://127.0.0.1:1234/
# Keep two upstreams open until SIGTERM.
lictor run -config /etc/lictor.json -service reports -upstream api:1234 -upstream redis:6379`,

	"lictor setup": `# Show what would change.
lictor setup -plan cluster.hcl
# Make the changes, after you confirm.
lictor setup cluster.hcl
# Write the same resources as Terraform, and change nothing.
lictor setup -terraform lictor.tf cluster.hcl`,

	"lictor silence": `# Raise no alarm for api and web during a maintenance.
lictor silence -for 2h -reason 'database upgrade' api,web
# See what is silenced.
lictor silence -list
# The maintenance has ended early.
lictor silence -end api,web`,

	"lictor task-definition": `# Add the sidecar to web.json. lictor.json has the output pipeline_settings of the servers' module.
lictor task-definition -config lictor.json -o web-mesh.json web.json
# Also let web call the service api at localhost:9191.
lictor task-definition -config lictor.json -upstream api:9191 -o web-mesh.json web.json
# Or let web call host names at port 9090, and have a failing revision withdrawn.
lictor task-definition -config lictor.json -name-port 9090 -rollback -o web-mesh.json web.json`,

	"lictor version": `# Show the version of Lictor, and the version of Consul that it is compatible with.
lictor version
# Print the versions as JSON, for a script.
lictor version -format json`,

	"consul acl bootstrap": `consul acl bootstrap
consul acl bootstrap secret.txt`,
	"consul acl set-agent-token": `consul acl set-agent-token agent 5b1a7ee4-6a1c-4d9c-9d3a-5a1f6a0f8a55
consul acl set-agent-token -token-file management.txt default 5b1a7ee4-6a1c-4d9c-9d3a-5a1f6a0f8a55`,
	"consul audit verify": `consul audit verify /var/log/consul/audit.json
consul audit verify -format json /var/log/consul/audit-*.json`,
	"consul completion": `source <(consul completion bash)
consul completion fish >~/.config/fish/completions/consul.fish`,
	"consul config write": `consul config write web-routes.hcl
consul config write -namespace team-1 - <web-routes.json`,
	"consul connect envoy": `consul connect envoy -sidecar-for web-1
consul connect envoy -sidecar-for web-1 -admin-bind localhost:19001 -- --log-level debug`,
	"consul connect explain": `consul connect explain web api
consul connect explain -method POST -header 'x-team: core' web api '/orders?new=1'`,
	"consul troubleshoot envoy": `consul troubleshoot envoy web
consul troubleshoot envoy -namespace shop -format=json web 1a2b3c4d`,
	"consul event": `consul event -name deploy v42
consul event -name deploy -service web`,
	"consul force-leave": `consul force-leave ip-10-0-3-17
consul force-leave -prune ip-10-0-3-17`,
	"consul intention audit": `consul intention audit api
consul intention audit '*'`,
	"consul intention check": `consul intention check web api
consul intention check team-1/web default/api`,
	"consul intention create": `consul intention create web api
consul intention create -replace -deny web api`,
	"consul intention delete": `consul intention delete web api
consul intention delete team-1/web default/api`,
	"consul intention enforce": `consul intention enforce api
consul intention enforce '*'`,
	"consul intention get": `consul intention get web api
consul intention get -namespace team-1 web default/api`,
	"consul intention match": `consul intention match api
consul intention match -source web`,
	"consul intention observed": `consul intention observed
consul intention observed -format json api`,
	"consul intention suggest": `consul intention suggest api
consul intention suggest -o intentions`,
	"consul join": `consul join 10.0.1.10
consul join 10.0.1.10 10.0.2.10:8301`,
	"consul kv delete": `consul kv delete config/limit
consul kv delete -recurse config/`,
	"consul kv export": `consul kv export >keys.json
consul kv export config/ >config.json`,
	"consul kv get": `consul kv get config/limit
consul kv get -recurse -format json config/`,
	"consul kv import": `consul kv import @keys.json
consul kv import -prefix copy/ - <keys.json`,
	"consul kv put": `consul kv put config/limit 10
consul kv put config/certificate @certificate.pem`,
	"consul lock": `consul lock jobs/nightly ./nightly.sh
consul lock -try 10s -child-exit-code jobs/nightly ./nightly.sh`,
	"consul namespace delete": `consul namespace delete team-1
consul namespace delete -partition ecs team-1`,
	"consul namespace read": `consul namespace read team-1
consul namespace read -format json team-1`,
	"consul namespace write": `consul namespace write team-1.hcl
consul namespace write -partition ecs - <team-1.json`,
	"consul partition delete": `consul partition delete ecs
consul partition delete -token-file management.txt ecs`,
	"consul partition read": `consul partition read ecs
consul partition read -format json ecs`,
	"consul partition write": `consul partition write ecs.hcl
consul partition write - <ecs.json`,
	"consul rtt": `consul rtt n1 n2
consul rtt n1`,
	"consul services deregister": `consul services deregister -id web-1
consul services deregister web.hcl`,
	"consul services register": `consul services register web.hcl
consul services register -name web -port 9090 -tag v2`,
	"consul snapshot agent": `consul snapshot agent -interval 6h -retain 28 -local-path /var/backups/consul
consul snapshot agent -aws-s3-bucket backups -aws-s3-region eu-central-1
consul snapshot agent -interval 0 -config-file snapshot.hcl`,
	"consul snapshot decode": `consul snapshot decode backup.snap >backup.json
consul snapshot decode backup.snap | jq -r .Type | sort | uniq -c`,
	"consul snapshot inspect": `consul snapshot inspect backup.snap
consul snapshot inspect -kvdetails -kvdepth 1 backup.snap`,
	"consul snapshot restore": `consul snapshot restore backup.snap
consul snapshot restore -token-file management.txt backup.snap`,
	"consul snapshot save": `consul snapshot save backup.snap
consul snapshot save -stale backup.snap`,
	"consul validate": `consul validate /etc/consul.d
consul validate -quiet server.hcl web.json`,
	"consul watch": `consul watch -type service -service web ./reload.sh
consul watch -type key -key config/limit cat`,

	"consul-ecs app-entrypoint": `consul-ecs app-entrypoint -shutdown-delay 10s /usr/bin/web
consul-ecs app-entrypoint sh -c 'exec web -port $PORT'`,
	"consul-ecs await-proxy": `consul-ecs await-proxy 127.0.0.1:22000
consul-ecs await-proxy localhost:22000`,
	"consul-ecs completion": `source <(consul-ecs completion bash)
consul-ecs completion fish >~/.config/fish/completions/consul-ecs.fish`,
	"consul-ecs dataplane": `consul-ecs dataplane -config-file dataplane.json
consul-ecs dataplane -addresses servers.internal -- --log-level debug`,
	"consul-ecs envoy-entrypoint": `consul-ecs envoy-entrypoint envoy --config-path /consul/envoy-bootstrap.json
consul-ecs envoy-entrypoint -log-level debug envoy --config-path /consul/envoy-bootstrap.json`,
	"consul-ecs net-dial": `consul-ecs net-dial 127.0.0.1:20000
consul-ecs net-dial localhost:8500`,
	"consul-ecs sidecar": `consul-ecs sidecar
consul-ecs sidecar -- --concurrency 4`,
}

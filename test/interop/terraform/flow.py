"""The examples of deploy/terraform, what lictor setup -terraform writes, and every resource of the provider hashicorp/consul,
applied with Terraform and its published providers to moto and to a server of ours. Run it with .ci/terraform; its arguments
are where the binaries and Terraform are."""

import concurrent.futures
import datetime
import difflib
import fnmatch
import json
import logging
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from typing import Any

os.environ["MOTO_IAM_LOAD_MANAGED_POLICIES"] = "true"  # read when moto is imported
os.environ["MOTO_ECS_SERVICE_RUNNING"] = "1"  # the module waits for its servers, and moto starts no tasks

import boto3
from moto.core.common_types import TYPE_RESPONSE
from moto.core.responses import BaseResponse
from moto.ec2.models.security_groups import SecurityGroupRule
from moto.ecs.models import Cluster, EC2ContainerServiceBackend
from moto.ecs.responses import EC2ContainerServiceResponse
from moto.iam.access_control import PermissionResult
from moto.iam.aws_managed_policies import aws_managed_policies_data
from moto.s3.models import FakeBucket
from moto.server import ThreadedMotoServer
from moto.servicediscovery.models import ServiceDiscoveryBackend
from moto.sts.models import STSBackend

BIN, TERRAFORM = (os.path.abspath(a) for a in sys.argv[1:3])
REGION = "us-gov-west-1"  # whose ARNs are not those that the example has
IMAGES = "123456789012.dkr.ecr.%s.amazonaws.com/" % REGION
MANAGEMENT = "5c1f0b4e-9a3d-4c55-8f0e-1d2c3b4a5968"
ACCEPTANCE = os.path.abspath("deploy/acceptance/run")
GUARD = "module.control_plane.terraform_data.deletion_protection"
PATIENCE = 120  # seconds for what takes a moment
HTTP = 8500  # nobody else is in this network
PEER = 9500  # the same of a second cluster, as in resources/peering.tf

# What the file of lictor setup can say. All are in one cluster, so each has names or a partition of its own.
SETUPS = {
    "least": 'accounts = ["123456789012"] strict = false',
    "default_partition": """
        accounts = ["123456789012"] partition = "default" client_policy = "documents" issuers = [] strict = false
        names { client_method = "c" service_method = "s" client_policy = "c" client_role = "c" }""",
    "own_partition": """
        accounts = ["123456789012", "210987654321"] partition = "team-a" namespaces = true client_policy = "documents"
        role_path = "/my.team/%{of}${all}/" token_ttl = "90m" single_use = true strict = false
        region = "us-gov-east-1" secrets { prefix = "my.team/consul" ca_file = "ca.pem" https_ca_file = "ca.pem" gossip_key_file = "gossip ${key}" }""",
    "parameters": """
        accounts = ["123456789012"] partition = "team-b" strict = false
        secrets { store = "ssm" prefix = "/my.team/consul" ca_file = "ca.pem" gossip_key_file = "gossip ${key}" }""",
}


# Resources and data sources of the provider hashicorp/consul that a cluster of ours has no use for, and why.
UNUSED = {
    "consul_license": "nothing needs a license",
    "consul_network_area": "other datacenters", "consul_network_area_members": "other datacenters",
    "consul_network_segments": "network segments",
    "consul_config_entry_v2_exported_services": "the experimental resource API",
}
# Resources of which the provider replaces every change, and attachments, which have nothing to change.
REPLACED = {"consul_agent_service", "consul_certificate_authority", "consul_peering", "consul_peering_token"}
FIXED = {
    "consul_acl_role_policy_attachment", "consul_acl_token_policy_attachment", "consul_acl_token_role_attachment",
    "consul_namespace_policy_attachment", "consul_namespace_role_attachment", "consul_catalog_entry",
}


class Directory:
    """A directory in which Terraform runs."""

    def __init__(self, path, moto):
        self.dir, self.moto = path, moto
        self.env = {
            "PATH": ":".join([BIN, TERRAFORM + "/bin", os.environ["PATH"]]), "HOME": os.path.dirname(path), "AWS_REGION": REGION, "AWS_ENDPOINT_URL": moto,
            "AWS_ACCESS_KEY_ID": "operator", "AWS_SECRET_ACCESS_KEY": "operator", "AWS_EC2_METADATA_DISABLED": "true",
            "CONSUL_HTTP_ADDR": "http://127.0.0.1:%d" % HTTP, "CONSUL_HTTP_TOKEN": MANAGEMENT,
            # The SDK puts the account before the host of S3 Control, which an IP address cannot take: moto is its proxy.
            "AWS_ENDPOINT_URL_S3_CONTROL": "http://s3-control.%s.amazonaws.com" % REGION, "HTTP_PROXY": moto,
            "CHECKPOINT_DISABLE": "true", "TF_IN_AUTOMATION": "true",
        }

    def run(self, *command, given=None):
        done = subprocess.run(command, env=self.env, cwd=self.dir, capture_output=True, text=True, input=given)
        assert done.returncode == 0, "%s: exit code %d\n%s%s" % (" ".join(command), done.returncode, done.stdout[-20000:], done.stderr)
        return done.stdout

    def refused(self, *command):
        """Returns the errors of a Terraform command that must fail."""
        done = subprocess.run(["terraform", *command, "-input=false", "-no-color"], env=self.env, cwd=self.dir, capture_output=True, text=True)
        assert done.returncode == 1, "terraform %s: exit code %d\n%s" % (" ".join(command), done.returncode, done.stdout)
        return " ".join(done.stderr.split())

    def write(self, name, text):
        os.makedirs(os.path.dirname(os.path.join(self.dir, name)), exist_ok=True)
        with open(os.path.join(self.dir, name), "w") as file:
            file.write(text)

    def terraform(self, what, *command):
        started = time.monotonic()
        out = self.run("terraform", command[0], "-input=false", "-no-color", *command[1:])
        print("%s: %.0f s" % (what, time.monotonic() - started), flush=True)
        return out


class Resources(Directory):
    """Every resource and data source of the provider hashicorp/consul. What Terraform reads is what it wrote, every resource
    can be changed, and none leaves anything behind."""

    def __init__(self, directory, moto):
        super().__init__(os.path.join(directory, "resources"), moto)
        shutil.copytree("test/interop/terraform/resources", self.dir)
        expires = datetime.datetime.now(datetime.timezone(datetime.timedelta(hours=2))) + datetime.timedelta(days=1)
        self.env["TF_VAR_expires"] = expires.isoformat(timespec="seconds")

    def check(self):
        before = self.rows()
        self.run("consul", "tls", "ca", "create")
        self.run("terraform", "fmt", "-check", "-diff")
        self.terraform("resources: initialized", "init", "-plugin-dir=" + TERRAFORM + "/plugins")
        self.terraform("resources: applied", "apply", "-auto-approve")
        self.complete()
        self.terraform("resources: no change", "plan", "-detailed-exitcode")
        self.env["TF_VAR_edition"] = "2"
        self.terraform("resources: planned a change of each", "plan", "-out=changes")
        self.changed(json.loads(self.run("terraform", "show", "-json", "changes")))
        self.terraform("resources: changed", "apply", "changes")
        self.terraform("resources: no change", "plan", "-detailed-exitcode")
        self.terraform("resources: destroyed", "destroy", "-auto-approve")
        end, after = time.monotonic() + PATIENCE, self.rows()
        while after != before and time.monotonic() < end:  # a peering is removed after its imported services
            time.sleep(0.2)
            after = self.rows()
        assert after == before, "rows of the state: %s, and before the first apply %s" % (after, before)

    def complete(self):
        """The provider has no resource or data source that is neither used here nor in UNUSED."""
        schemas, = json.loads(self.run("terraform", "providers", "schema", "-json"))["provider_schemas"].values()
        used = json.loads(self.run("terraform", "show", "-json"))["values"]["root_module"]["resources"]
        for mode, kind in ("managed", "resource_schemas"), ("data", "data_source_schemas"):
            missing = set(schemas[kind]) - {r["type"] for r in used if r["mode"] == mode} - set(UNUSED)
            assert not missing, "%s without a test: %s" % (kind, sorted(missing))

    def changed(self, plan):
        for r in plan["resource_changes"]:
            if r["mode"] == "managed":
                expected = ["no-op"] if r["type"] in FIXED else ["delete", "create"] if r["type"] in REPLACED else ["update"]
                assert r["change"]["actions"] == expected, "%s: %s, not %s" % (r["address"], r["change"]["actions"], expected)

    def rows(self):
        """How many rows the state has of each kind, but for those that Terraform never deletes and those that record deletions or uses."""
        self.run("consul", "snapshot", "save", "state.snap")
        stats = json.loads(self.run("consul", "snapshot", "inspect", "-format=json", "state.snap"))["Stats"]
        return {s["Name"]: s["Count"] for s in stats if s["Name"] not in ("autopilot", "ca-config", "kv-tombstones", "marks", "token-uses")}


class Example(Directory):
    def __init__(self, directory, moto, name="example"):
        super().__init__(os.path.join(directory, name), moto)
        shutil.copytree("deploy/terraform", directory, dirs_exist_ok=True)
        self.network()

    def aws(self, service):
        return boto3.Session().client(service, region_name=REGION, endpoint_url=self.moto, aws_access_key_id="operator", aws_secret_access_key="operator")

    def init(self):
        self.terraform("initialized", "init", "-plugin-dir=" + TERRAFORM + "/plugins")

    def whole(self):
        self.set_ups()
        for name in "existing.tf", "second.tf", "sidecar.tf":
            shutil.copy("test/interop/terraform/" + name, self.dir)
        self.run("terraform", "fmt", "-check", "-recursive", "-diff", "..")
        self.init()
        self.earlier_release()
        empty = self.inventory()
        out = self.terraform("applied", "apply", "-auto-approve")
        assert set(re.findall(r"Warning: (.*)", out)) == {"Argument is deprecated", "Check block assertion failed"}, out
        self.zones()
        self.read_only_access()
        written = self.fill_secrets()
        self.reorder_subnets()
        self.terraform("no change, with the subnets in another order", "plan", "-detailed-exitcode")
        for name in SETUPS:
            out = self.run("lictor", "setup", "-plan", name + "/setup.hcl")
            assert out == "Nothing to change.\n", name + ": " + out
        self.task_definitions()
        self.new_image_and_count()
        self.no_secret_in_state(written)
        self.destroy()
        assert self.inventory() == empty, self.inventory()
        for name in "existing.tf", "second.tf", "sidecar.tf", "setup.tf":
            os.remove(os.path.join(self.dir, name))

    def again(self):
        """The deleted secrets and the deleted key still exist, as they do in AWS for 30 days."""
        self.init()
        self.terraform("applied again", "apply", "-auto-approve")
        self.fits_quota("prod", 3)
        self.env.update(go_environment())
        out = self.run(ACCEPTANCE, "-local", "-in", ".")
        assert "1 passed, 0 failed" in out, out

    def fits_quota(self, cluster, count):
        """A new account may run 6 vCPUs on Fargate. All services may deploy at once."""
        ecs, units = self.aws("ecs"), []
        for arn in ecs.list_services(cluster=cluster)["serviceArns"]:
            service, = ecs.describe_services(cluster=cluster, services=[arn])["services"]
            if service["status"] == "ACTIVE":
                tasks = service["desiredCount"] * service["deploymentConfiguration"]["maximumPercent"] // 100
                units.append(tasks * int(ecs.describe_task_definition(taskDefinition=service["taskDefinition"])["taskDefinition"]["cpu"]))
        print("%s: at most %g vCPUs" % (cluster, sum(units) / 1024), flush=True)
        assert len(units) == count and sum(units) <= 6 * 1024, units

    def private(self):
        self.init()
        out = self.terraform("private: applied", "apply", "-auto-approve")
        assert "Check block assertion failed" not in out, out
        services = self.aws("ecs").describe_services(cluster="private", services=["private", "private-demo-web", "private-demo-api"])["services"]
        assert [s["networkConfiguration"]["awsvpcConfiguration"]["assignPublicIp"] for s in services] == ["DISABLED"] * 3, services
        balancer, = self.aws("elbv2").describe_load_balancers(Names=["private-api"])["LoadBalancers"]
        assert balancer["Scheme"] == "internal" and len(balancer["AvailabilityZones"]) == 3, balancer
        self.fits_quota("private", 3)
        self.no_way_past_intentions("private")

    def no_way_past_intentions(self, cluster):
        """Other tasks and the servers reach only proxies, and no network reaches a service."""
        ecs, ec2 = self.aws("ecs"), self.aws("ec2")
        groups = {s["serviceName"]: s["networkConfiguration"]["awsvpcConfiguration"]["securityGroups"]
                  for s in ecs.describe_services(cluster=cluster, services=["private", "private-demo-web", "private-demo-api"])["services"]}
        shared, = ec2.describe_security_groups(Filters=[{"Name": "group-name", "Values": ["private-tasks-*"]}])["SecurityGroups"]
        servers, = ec2.describe_security_groups(GroupIds=groups["private"])["SecurityGroups"]
        assert peers(shared["IpPermissionsEgress"]) == {(20000, 20000, shared["GroupId"]), *((p, p, servers["GroupId"]) for p in (8501, 8503))}, shared
        assert peers(servers["IpPermissions"]) >= {(p, p, shared["GroupId"]) for p in (8501, 8503)}, servers
        want = {(20000, 20000, shared["GroupId"]), (20000, 20000, servers["GroupId"])}
        for service in "private-demo-api", "private-demo-web":
            rules = [r for g in ec2.describe_security_groups(GroupIds=groups[service])["SecurityGroups"] for r in g["IpPermissions"]]
            assert peers(rules) == want, (service, rules)

    def earlier_release(self):
        """A state in which the example has the module servers is refused."""
        self.write("earlier.tfstate", json.dumps({"version": 4, "serial": 1, "lineage": "earlier", "resources": [{
            "module": "module.servers", "mode": "managed", "type": "aws_efs_file_system", "name": "data",
            "provider": 'provider["registry.terraform.io/hashicorp/aws"]', "instances": [{"schema_version": 0, "attributes": {"id": "fs-1"}}]}]}))
        errors = self.refused("plan", "-state=earlier.tfstate", "-refresh=false", "-target=aws_efs_file_system.data_of_module_servers",
                              "-target=module.servers")
        assert "data_of_module_servers[0] has lifecycle.prevent_destroy set" in errors, errors

    def zones(self):
        """Only the cluster with two zones has the warning."""
        checks = json.loads(self.run("terraform", "state", "pull"))["check_results"]
        results = {c["config_addr"]: c["status"] for c in checks if c["object_kind"] == "check"}
        assert results.pop("module.second.check.zones") == "fail" and set(results.values()) == {"pass"}, results

    def read_only_access(self):
        """AWS's policy reads objects, but cannot use a key whose policy leaves that to IAM."""
        statements = json.loads(aws_managed_policies_data)["ReadOnlyAccess"]["Document"]["Statement"]
        patterns = [action for statement in statements for action in statement["Action"]]
        for action, allowed in ("s3:GetObject", True), ("kms:Decrypt", False), ("secretsmanager:GetSecretValue", False):
            assert any(fnmatch.fnmatch(action, pattern) for pattern in patterns) == allowed, action

    def reorder_subnets(self):
        self.write("order_override.tf", "locals {\n  subnets = reverse(data.aws_subnets.default[0].ids)\n}\n")

    def inventory(self):
        """What costs money or blocks a name."""
        ecs, kms = self.aws("ecs"), self.aws("kms")
        return {
            "buckets": [b["Name"] for b in self.aws("s3").list_buckets()["Buckets"]],
            "secrets": [s["Name"] for s in self.aws("secretsmanager").list_secrets()["SecretList"] if "DeletedDate" not in s],
            "keys": [k for k in kms.list_keys()["Keys"] if kms.describe_key(KeyId=k["KeyId"])["KeyMetadata"].get("Description", "").startswith("Snapshots")
                     and kms.describe_key(KeyId=k["KeyId"])["KeyMetadata"]["KeyState"] != "PendingDeletion"],
            "log groups": [g["logGroupName"] for g in self.aws("logs").describe_log_groups()["logGroups"]],
            "roles": [r["RoleName"] for r in self.aws("iam").list_roles()["Roles"]],
            "namespaces": [n["Name"] for n in self.aws("servicediscovery").list_namespaces()["Namespaces"]],
            "load balancers": [b["LoadBalancerName"] for b in self.aws("elbv2").describe_load_balancers()["LoadBalancers"]],
            "task definitions": [arn for arn in ecs.list_task_definitions(familyPrefix="lictor")["taskDefinitionArns"]
                                 if ecs.describe_task_definition(taskDefinition=arn)["taskDefinition"]["status"] == "ACTIVE"],
        }

    def destroy(self):
        """It deletes nothing while the cluster is protected, and the data only after the runbook's step."""
        bucket = self.run("terraform", "output", "-raw", "backup_bucket")
        for key in "cluster.json", "cluster.json", "snapshots/1.snap":
            self.aws("s3").put_object(Bucket=bucket, Key=key, Body=b"data")
        before = self.inventory(), self.run("terraform", "state", "list")
        for command in ["destroy", "-auto-approve"], ["apply", "-auto-approve", "-var=name=renamed", "-target=module.control_plane"]:
            errors = self.refused(*command, "-refresh=false")
            assert GUARD + "[0] has lifecycle.prevent_destroy set" in errors, errors
        self.write("domain_override.tf", 'module "control_plane" { domain = "other.internal" }\n')
        errors = self.refused("plan", "-refresh=false", "-target=module.control_plane")
        assert GUARD + "[0] has lifecycle.prevent_destroy set" in errors, errors
        os.remove(os.path.join(self.dir, "domain_override.tf"))
        assert (self.inventory(), self.run("terraform", "state", "list")) == before
        self.run("terraform", "state", "rm", GUARD)
        self.empty_bucket(self.refused_at_bucket("destroy", "-auto-approve", "-refresh=false"))
        self.terraform("destroyed", "destroy", "-auto-approve", "-refresh=false")

    def refused_at_bucket(self, *command):
        """Returns the bucket that the only error of a Terraform command names."""
        errors = self.refused(*command)
        assert "BucketNotEmpty" in errors and errors.count("Error: ") == 1, errors
        return re.search(r"deleting S3 Bucket \((\S+)\)", errors)[1]

    def empty_bucket(self, bucket):
        return self.shell("BUCKET=" + bucket, block("operate/runbooks.md", "list-object-versions"))

    def shell(self, *scripts):
        """Runs commands in a shell without the features of a recent bash, and returns their output."""
        return self.run("env", "AWS_DEFAULT_REGION=" + REGION, "NO_PROXY=127.0.0.1", "sh", "-c", "\n".join(scripts))

    def fill_secrets(self):
        """Writes what the first server would. Terraform has left the secrets without values."""
        client, values, self.secrets = self.aws("secretsmanager"), [], {}
        for secret in client.list_secrets()["SecretList"]:
            if name := re.match(r"(lictor|second)-\D+(?=-\d)", secret["Name"]):
                assert not client.list_secret_version_ids(SecretId=secret["ARN"])["Versions"], secret["Name"]
                values.append(os.urandom(16).hex())
                client.put_secret_value(SecretId=secret["ARN"], SecretString=values[-1])
                self.secrets[name[0]] = secret["ARN"]
        assert len(values) == 8, self.secrets
        return values

    def changes(self, what, *variables):
        self.terraform("planned " + what, "plan", *variables, "-refresh=false", "-target=module.control_plane", "-out=plan")
        plan = json.loads(self.run("terraform", "show", "-json", "plan"))
        return {(r["type"], *r["change"]["actions"]) for r in plan["resource_changes"] if r["change"]["actions"] != ["no-op"]}

    def new_image_and_count(self):
        """They change the service in place, and nothing that has data. The count alone replaces no task, whoever applies it."""
        keys = self.aws("sts").assume_role(RoleArn="arn:aws-us-gov:iam::123456789012:role/colleague", RoleSessionName="bob")["Credentials"]
        self.env["AWS_ACCESS_KEY_ID"] = keys["AccessKeyId"]
        changes = self.changes("five servers", "-var=servers=5")
        self.env["AWS_ACCESS_KEY_ID"] = "operator"
        deployment = {("aws_ecs_service", "update"), ("aws_s3_objects", "read")}
        assert changes == {*deployment, ("aws_cloudwatch_metric_alarm", "update")}, changes
        changes = self.changes("a new image", "-var=consul_image=consul:next")
        assert changes == {*deployment, ("aws_ecs_task_definition", "create", "delete")}, changes
        self.terraform("applied a new image", "apply", "plan")
        ecs = self.aws("ecs")
        service, = ecs.describe_services(cluster="prod", services=["lictor"])["services"]
        definition = ecs.describe_task_definition(taskDefinition=service["taskDefinition"])["taskDefinition"]
        assert [c["image"] for c in definition["containerDefinitions"]] == ["consul:next"] * 2, definition
        settings = service["deploymentConfiguration"]
        assert (settings["minimumHealthyPercent"], settings["maximumPercent"]) == (100, 134), settings

    def no_secret_in_state(self, values):
        state = self.run("terraform", "state", "pull")
        for text in values + ["PRIVATE KEY", MANAGEMENT]:
            assert text not in state, "the state has " + text

    def network(self):
        """The default VPC of the region in AWS_REGION."""
        self.write("mine_override.tf", """
provider "aws" {
  skip_metadata_api_check = true
}
""")

    def set_ups(self):
        self.write("ca.pem", "-----BEGIN CERTIFICATE-----\nAA==\n-----END CERTIFICATE-----\n")
        self.write("gossip ${key}", "MDEyMzQ1Njc4OWFiY2RlZg==\n")
        for name, text in SETUPS.items():
            self.write(name + "/setup.hcl", text)
            self.run("lictor", "setup", "-terraform", name + "/main.tf", name + "/setup.hcl")
        self.write("setup.tf", "\n".join('module "%s" {\n  source = "./%s"\n}\n' % (name, name) for name in SETUPS))

    def task_definitions(self):
        """What Terraform has registered is what lictor task-definition writes, and the roles can log in."""
        ecs, iam = self.aws("ecs"), self.aws("iam")
        for family, upstreams in ("lictor-demo-api", []), ("lictor-demo-web", ["-upstream=demo-api:1234"]), ("consul-ecs-controller", None):
            demo = family.removeprefix("lictor-")
            cluster, name = ("second", "second") if upstreams is None else ("prod", "lictor")
            service, = ecs.describe_services(cluster=cluster, services=[family])["services"]
            registered = ecs.describe_task_definition(taskDefinition=service["taskDefinition"], include=["TAGS"])
            terraforms = registered["taskDefinition"]
            flags = [
                "-server-addr=https://server.%s.internal:8501" % name, "-https-ca-secret=" + self.secrets[name + "-ca-cert"], "-consul-ecs-image=" + IMAGES + "consul-ecs:0.8.0",
                "-log-group=/ecs/" + name + "/tasks", "-region=" + REGION, "-execution-role=" + terraforms["executionRoleArn"], "-task-role=" + terraforms["taskRoleArn"]]
            if upstreams is None:
                environment = terraforms["containerDefinitions"][0]["environment"]
                trust = [environment.pop()["value"] for _ in range(2)]  # the provider sorts them
                assert trust == ['{"%s":["stock"]}' % iam.get_role(RoleName="stock")["Role"]["Arn"], "second"], trust
                text = self.run("lictor", "task-definition", "-kind=controller", "-role-path=/second/", "-token-secret=" + self.secrets["second-management-token"], *flags)
            else:
                role = iam.get_role(RoleName=terraforms["taskRoleArn"].split("/")[-1])["Role"]
                assert {t["Key"]: t["Value"] for t in role["Tags"]} == {"consul.hashicorp.com.service-name": demo, "lictor.cluster": name}, role
                policy, = iam.list_role_policies(RoleName=role["RoleName"])["PolicyNames"]
                statements = iam.get_role_policy(RoleName=role["RoleName"], PolicyName=policy)["PolicyDocument"]["Statement"]
                assert statements == [{"Effect": "Allow", "Action": ["iam:GetRole"], "Resource": [role["Arn"]]}], statements
                flags += ["-server-id=lictor.%s.123456789012.lictor" % ecs.meta.region_name, "-service=" + demo, "-sidecar-log-group=/ecs/lictor/tasks"]
                application = {
                    "name": demo, "image": IMAGES + "lictor:0.8.0", "essential": True, "portMappings": [{"containerPort": 9090}], "entryPoint": ["lictor", "demo-service"],
                    "command": ["-name", demo, "-upstream", "api=127.0.0.1:1234", "127.0.0.1:9090"],
                    "healthCheck": {"command": ["CMD", "consul-ecs", "net-dial", "127.0.0.1:9090"], "interval": 10, "timeout": 5, "retries": 3}}
                text = self.run("lictor", "task-definition", "-kind=sidecar", "-proxy=envoy", *flags, *upstreams, "-", given=json.dumps({
                    "family": family, "cpu": "256", "memory": "512", "containerDefinitions": [application]}))
            ecs.register_task_definition(**json.loads(text))
            ours = ecs.describe_task_definition(taskDefinition=family, include=["TAGS"])
            differences = list(difflib.unified_diff(plain(registered), plain(ours), "as Terraform has registered it", "as lictor task-definition writes it"))
            assert not differences, family + ":\n" + "\n".join(differences)


def block(page: str, text: str) -> str:
    """Returns the only block of commands on a page of the manual that contains a text."""
    with open("docs/" + page) as file:
        found, = [b for b in re.findall(r"```sh.*\n((?s:.*?))```", file.read()) if text in b]
    return found


def go_environment() -> dict[str, str]:
    """What Go needs to build with another HOME."""
    return json.loads(subprocess.check_output(["go", "env", "-json", "GOCACHE", "GOMODCACHE", "GOFLAGS", "CGO_ENABLED"]))


def peers(rules):
    """The ports of a security group's rules, each with the other group, or with None for a network."""
    return {(r.get("FromPort"), r.get("ToPort"), peer.get("GroupId")) for r in rules for peer in r["UserIdGroupPairs"] + r["IpRanges"]}


def plain(answer):
    """The lines of a task definition without what each registration has of its own, and without orders that mean nothing."""
    definition = {k: v for k, v in answer["taskDefinition"].items() if k not in ("taskDefinitionArn", "revision", "registeredAt")}
    definition["containerDefinitions"].sort(key=lambda container: container["name"])
    for container in definition["containerDefinitions"]:
        container["environment"].sort(key=lambda variable: variable["name"])
        for variable in container["environment"]:
            if variable["name"] == "CONSUL_ECS_CONFIG_JSON":
                variable["value"] = json.loads(variable["value"])
    for volume in definition["volumes"]:
        volume.setdefault("configuredAtLaunch", False)
    return json.dumps([definition, answer.get("tags") or []], sort_keys=True, indent=1).splitlines()


def server(directory, datacenter, ports):
    log = open(os.path.join(directory, datacenter + ".log"), "w")
    settings = os.path.join(directory, datacenter + ".json")
    with open(settings, "w") as file:
        json.dump({
            "server": True, "bootstrap_expect": 1, "data_dir": os.path.join(directory, datacenter), "bind_addr": "127.0.0.1", "ports": ports,
            "datacenter": datacenter, "node_name": "server-" + datacenter,
            "acl": {"enabled": True, "default_policy": "deny", "tokens": {"initial_management": MANAGEMENT}}}, file)
    return subprocess.Popen([os.path.join(BIN, "consul"), "agent", "-config-file", settings], stdout=log, stderr=log)


def ready(port):
    """Whether the leader has registered its node, after which it creates no objects on its own."""
    request = urllib.request.Request("http://127.0.0.1:%d/v1/health/service/consul?passing" % port, headers={"X-Consul-Token": MANAGEMENT})
    try:
        return json.load(urllib.request.urlopen(request, timeout=PATIENCE)) != []
    except OSError:
        return False


def add_deployments():
    """moto lacks the two actions with which the provider waits for a service, and drops some settings of a new one. It starts no
    tasks, so each deployment is done."""
    create = EC2ContainerServiceResponse.create_service

    def created(self):
        result = create(self)
        (service,), _ = self.ecs_backend.describe_services(self._get_param("cluster"), [self._get_param("serviceName")])
        service.running_count, service.pending_count = service.desired_count, 0
        service.enable_execute_command = self._get_param("enableExecuteCommand")
        service.health_check_grace_period_seconds = self._get_param("healthCheckGracePeriodSeconds")
        service.availability_zone_rebalancing = self._get_param("availabilityZoneRebalancing")
        service.deployment_configuration = self._get_param("deploymentConfiguration")
        return result

    def listed(self):
        name = self._get_param("service").split("/")[-1]
        (service,), _ = self.ecs_backend.describe_services(self._get_param("cluster"), [name])
        ids = [deployment["id"] for deployment in service.deployments]
        return json.dumps({"serviceDeployments": [{"serviceDeploymentArn": i, "targetServiceRevisionArn": i} for i in ids]})

    EC2ContainerServiceResponse.create_service = created
    EC2ContainerServiceResponse.list_service_deployments = listed
    EC2ContainerServiceResponse.describe_service_deployments = lambda self: json.dumps({"serviceDeployments": [{"status": "SUCCESSFUL"}]})


def allow_two_domains():
    """moto refuses a second private namespace in a VPC. AWS refuses only one with the same domain."""
    create, lock = ServiceDiscoveryBackend.create_private_dns_namespace, threading.Lock()

    def created(self, **request):
        with lock:
            others = [n for n in self.namespaces.values() if n.vpc == request["vpc"] and n.name != request["name"]]
            for namespace in others:
                namespace.vpc = None
            try:
                return create(self, **request)
            finally:
                for namespace in others:
                    namespace.vpc = request["vpc"]

    ServiceDiscoveryBackend.create_private_dns_namespace = created


def keep_descriptions():
    """moto stores the description of a rule that refers to a security group, but does not return it."""
    SecurityGroupRule.description = property(lambda rule: (rule.ip_range or rule.source_group).get("Description"))


def replay_retries() -> None:
    """The SDK retries a request whose response it has lost, and a second attempt to remove a rule, for example, fails the apply.
    A retry therefore gets the response of the attempt that succeeded."""
    call_action = BaseResponse.call_action
    succeeded: dict[str, TYPE_RESPONSE] = {}

    def once(self: BaseResponse) -> TYPE_RESPONSE:
        invocation = self.headers.get("Amz-Sdk-Invocation-Id")
        if invocation in succeeded:
            print("replayed the response to a retry of", self._get_action(), flush=True)
            return succeeded[invocation]
        response = call_action(self)
        if invocation and response[0] == 200:
            succeeded[invocation] = response
        return response

    BaseResponse.call_action = once


def ignore_bucket_policies():
    """moto applies a denial whatever its conditions are. TestControlPlane_BucketPolicy evaluates the policy."""
    FakeBucket.get_permission = lambda *_: PermissionResult.NEUTRAL


def keep_suspended_versions() -> None:
    """Terraform suspends versioning before it deletes a bucket. moto would then ignore the version in a deletion."""
    FakeBucket.is_versioned = property(lambda bucket: bucket.versioning_status in ("Enabled", "Suspended"))


def keep_clusters() -> None:
    """moto replaces a cluster that is created again, and lists deleted ones. ECS returns the existing one, and lists no others."""
    create = EC2ContainerServiceBackend.create_cluster

    def created(self: EC2ContainerServiceBackend, cluster_name: str, *args: Any, **kwargs: Any) -> Cluster:
        existing = self.clusters.get(cluster_name)
        return existing if existing and existing.status == "ACTIVE" else create(self, cluster_name, *args, **kwargs)

    EC2ContainerServiceBackend.create_cluster = created
    EC2ContainerServiceBackend.list_clusters = lambda self: [c.arn for c in self.clusters.values() if c.status == "ACTIVE"]


def name_default_user() -> None:
    """The ARN of a user is one of IAM. moto gives its default user one of STS, which the module rejects in call_as."""
    original = STSBackend.get_caller_identity

    def get_caller_identity(self: STSBackend, access_key_id: str, region: str) -> tuple[str, str, str]:
        user_id, arn, account = original(self, access_key_id, region)
        return user_id, re.sub(r":sts::(\d+):user/", r":iam::\1:user/", arn), account

    STSBackend.get_caller_identity = get_caller_identity  # type: ignore[method-assign]


def start_moto() -> tuple[ThreadedMotoServer, str]:
    """Returns moto with all corrections, and its URL."""
    keep_clusters()
    add_deployments()
    allow_two_domains()
    keep_descriptions()
    replay_retries()
    ignore_bucket_policies()
    keep_suspended_versions()
    name_default_user()
    logging.getLogger("werkzeug").setLevel(logging.ERROR)  # it tells of each call
    moto = ThreadedMotoServer(ip_address="127.0.0.1", port=0, verbose=False)
    moto.start()
    return moto, "http://127.0.0.1:%d" % moto.get_host_and_port()[1]


def main():
    moto, endpoint = start_moto()
    with tempfile.TemporaryDirectory() as directory:
        agents = [
            server(directory, "dc1", {"http": HTTP}),
            server(directory, "dc2", {"http": PEER, "dns": 9600, "server": 9300, "serf_lan": 9301, "serf_wan": 9302, "grpc": -1, "grpc_tls": 9503}),
        ]
        try:
            end = time.monotonic() + PATIENCE
            while not (ready(HTTP) and ready(PEER)):
                assert time.monotonic() < end, "the servers are not ready"
                time.sleep(0.1)
            Resources(directory, endpoint).check()
            example, private = Example(directory, endpoint), Example(directory, endpoint, "example-private")
            example.whole()
            with concurrent.futures.ThreadPoolExecutor() as pool:  # both mostly wait
                for done in [pool.submit(example.again), pool.submit(private.private)]:
                    done.result()
        finally:
            for agent in agents:
                agent.send_signal(signal.SIGTERM)
            for agent in agents:
                agent.wait(PATIENCE)
    moto.stop()


if __name__ == "__main__":
    main()

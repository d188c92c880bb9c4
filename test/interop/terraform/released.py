"""What happens to a state that the module servers of the release d7b552c8 made: with other subnets, and in the steps of
docs/older/move-servers.md. Its arguments are those of flow.py. It needs a clone with its history."""

import json
import logging
import os
import re
import shutil
import subprocess
import tempfile

import flow  # first, since it configures moto

import boto3
from moto.server import ThreadedMotoServer

RELEASE = "d7b552c8"

ROOT = """
provider "aws" {
  skip_metadata_api_check = true
}

variable "vpc" { type = string }
variable "subnets" { type = list(string) }

locals {
  vpc              = var.vpc
  subnets          = var.subnets
  network          = "10.0.0.0/16"
  consul_image     = "consul:2"
  consul_ecs_image = "consul-ecs:1"
}

module "web" {
  source          = "../modules/task"
  mesh            = module.servers.mesh
  family          = "web"
  cluster         = aws_ecs_cluster.prod.arn
  subnets         = var.subnets
  security_groups = []
  containers      = [{ name = "web", image = "web:1", portMappings = [{ containerPort = 9090 }] }]
}

resource "aws_ecs_cluster" "prod" {
  name = "prod"
}
"""

SERVERS = """
module "servers" {
  source           = "../modules/servers"
  cluster          = aws_ecs_cluster.prod.arn
  vpc              = var.vpc
  subnets          = var.subnets
  clients          = ["10.0.0.0/16"]
  consul_image     = "consul:1"
  consul_ecs_image = "consul-ecs:1"
  destroy_backups  = true
}
"""


class Released(flow.Directory):
    def __init__(self, directory, moto):
        super().__init__(os.path.join(directory, "root"), moto)
        self.modules = os.path.join(directory, "modules")

    def aws(self, service):
        return boto3.client(service, region_name=flow.REGION, endpoint_url=self.moto, aws_access_key_id="operator", aws_secret_access_key="operator")

    def create(self):
        """Applies the release's module to subnets that are not sorted, and then puts this commit's modules in its place."""
        ec2 = self.aws("ec2")
        vpc = ec2.create_vpc(CidrBlock="10.0.0.0/16")["Vpc"]["VpcId"]
        zones = [zone["ZoneName"] for zone in ec2.describe_availability_zones()["AvailabilityZones"]]
        ids = [ec2.create_subnet(VpcId=vpc, CidrBlock="10.0.%d.0/24" % n, AvailabilityZone=zones[n % 3])["Subnet"]["SubnetId"] for n in range(4)]
        a, b, c = sorted(ids[:3])
        self.subnets, self.spare, self.beside_spare = [b, c, a], ids[3], ids[0]
        self.env["TF_VAR_vpc"], self.env["TF_VAR_subnets"] = vpc, json.dumps(self.subnets)
        os.mkdir(self.modules)
        archive = subprocess.run(["git", "archive", RELEASE + ":deploy/terraform"], capture_output=True, check=True).stdout
        subprocess.run(["tar", "-x", "-C", self.modules], input=archive, check=True)
        self.write("main.tf", ROOT)
        self.write("servers.tf", SERVERS)
        self.init()
        self.terraform("released: applied", "apply", "-auto-approve")
        shutil.copytree("deploy/terraform", self.modules, dirs_exist_ok=True)

    def init(self):
        self.terraform("released: initialized", "init", "-plugin-dir=" + flow.TERRAFORM + "/plugins")

    def changes(self, what, *flags):
        """Returns the actions of a plan by address, and leaves the plan in the file plan."""
        self.terraform("released: planned " + what, "plan", "-out=plan", *flags)
        plan = json.loads(self.run("terraform", "show", "-json", "plan"))
        return {r["address"]: r["change"]["actions"] for r in plan["resource_changes"] if r["change"]["actions"] not in (["no-op"], ["read"])}

    def other_subnets(self):
        def given(subnets):
            return "-var=subnets=" + json.dumps(subnets)

        # Later releases have added two alarms, and changed the description of one.
        kinds, alarms = ("aws_cloudwatch_log_metric_filter", "aws_cloudwatch_metric_alarm"), ("another-lasting-error", "lasting-error")
        changes = self.changes("the upgrade")
        assert changes.pop('module.servers.aws_cloudwatch_metric_alarm.status["calls-fail"]') == ["update"]
        assert changes == {f'module.servers.{kind}.status["{alarm}"]': ["create"] for kind in kinds for alarm in alarms}, changes
        self.terraform("released: upgraded", "apply", "plan")
        self.terraform("released: no change", "plan", "-detailed-exitcode")
        self.terraform("released: no change in another order", "plan", "-detailed-exitcode", "-refresh=false", given(sorted(self.subnets)))

        n = self.subnets.index(self.beside_spare)
        replaced = given(self.subnets[:n] + [self.spare] + self.subnets[n + 1:])
        for subnets in replaced, given(self.subnets[1:]):
            done = subprocess.run(["terraform", "plan", "-no-color", "-refresh=false", subnets], env=self.env, cwd=self.dir, capture_output=True, text=True)
            assert done.returncode == 1 and ", ".join(self.subnets[:2]) in " ".join(done.stderr.split()), done.stdout + done.stderr

        target = "module.servers.aws_efs_mount_target.data[%d]" % n
        changes = self.changes("another subnet", "-refresh=false", replaced, "-replace=" + target)
        changes = {address: actions for address, actions in changes.items() if not address.startswith("module.web.")}
        assert changes == {target: ["delete", "create"], "module.servers.aws_ecs_service.server[%d]" % n: ["update"]}, changes

    def move(self):
        with open("docs/older/move-servers.md") as page:
            module, blocks = re.findall(r"```hcl\n(.*?)```", page.read(), re.S)
        module = module.replace('"../', '"../modules/')
        kept = self.used_by_tasks()
        assert all(kept.values()), kept

        self.write("plane.tf", module)
        self.init()
        changes = self.changes("step 1")
        assert all(a.startswith("module.control_plane.") and actions == ["create"] for a, actions in changes.items()), changes
        self.terraform("released: applied step 1", "apply", "plan")
        assert self.used_by_tasks() == kept
        old, = self.aws("ecs").describe_services(cluster="prod", services=["consul-server-1"])["services"]
        config, registry = self.new_service()
        assert config["Join"] == [config["DNSName"]] == ["server.consul.internal"], config
        assert config["Secrets"] == self.config(old)["Secrets"] and registry == old["serviceRegistries"], (config, registry)

        os.remove(os.path.join(self.dir, "servers.tf"))
        self.write("main.tf", ROOT.replace("module.servers", "module.control_plane"))
        self.write("plane.tf", re.sub(r".*move_from.*\n", "", module))
        self.init()
        done = subprocess.run(["terraform", "plan", "-no-color", "-refresh=false"], env=self.env, cwd=self.dir, capture_output=True, text=True)
        assert done.returncode == 1 and "prevent_destroy" in done.stderr, "without the moved blocks:\n" + done.stdout + done.stderr

        self.write("moved.tf", blocks)
        changes = self.changes("step 3")
        deleted = {a for a, actions in changes.items() if "delete" in actions and not a.startswith("module.servers.")}
        assert all(re.search(r"aws_ecs_task_definition|_old_servers", a) for a in deleted), deleted
        self.terraform("released: applied step 3", "apply", "plan")
        assert self.used_by_tasks() == kept
        moved, same = self.new_service()
        assert moved == dict(config, Join=[]) and same == registry, (moved, same)
        assert not self.aws("efs").describe_file_systems()["FileSystems"]
        self.terraform("released: no change after the move", "plan", "-detailed-exitcode")

    def used_by_tasks(self):
        """The identities of what running tasks name in their definitions."""
        discovery = self.aws("servicediscovery")
        return {
            "secrets": sorted(s["ARN"] for s in self.aws("secretsmanager").list_secrets()["SecretList"] if "DeletedDate" not in s),
            "names": [x["Arn"] for x in discovery.list_namespaces()["Namespaces"] + discovery.list_services()["Services"]],
            "log group": [g["creationTime"] for g in self.aws("logs").describe_log_groups(logGroupNamePrefix="/ecs/consul-server")["logGroups"]],
            "roles": [r["RoleId"] for r in self.aws("iam").list_roles()["Roles"] if r["RoleName"].startswith("web")],
        }

    def config(self, service):
        definition = self.aws("ecs").describe_task_definition(taskDefinition=service["taskDefinition"])["taskDefinition"]
        return json.loads(definition["containerDefinitions"][0]["environment"][0]["value"])

    def new_service(self):
        service, = self.aws("ecs").describe_services(cluster="prod", services=["lictor"])["services"]
        return self.config(service), service["serviceRegistries"]


def main():
    flow.add_deployments()
    flow.keep_descriptions()
    flow.replay_retries()
    logging.getLogger("werkzeug").setLevel(logging.ERROR)
    moto = ThreadedMotoServer(ip_address="127.0.0.1", port=0, verbose=False)
    moto.start()
    with tempfile.TemporaryDirectory() as directory:
        released = Released(directory, "http://127.0.0.1:%d" % moto.get_host_and_port()[1])
        released.create()
        released.other_subnets()
        released.move()
    moto.stop()


if __name__ == "__main__":
    main()

"""Moves a cluster from the module servers with the modules and the manual of 0.7.0, and plans with today's modules during and after the
move. Its arguments are those of flow.py. It needs a clone with its history."""

import json
import os
import re
import shutil
import subprocess
import tempfile

import flow

RELEASE = "72fe93b2"

ROOT = """
data "aws_vpc" "default" { default = true }
data "aws_subnets" "default" {}

locals {
  vpc              = data.aws_vpc.default.id
  subnets          = slice(sort(data.aws_subnets.default.ids), 0, 3)
  network          = "10.0.0.0/16"
  consul_image     = "consul:1"
  consul_ecs_image = "consul-ecs:1"
}

resource "aws_ecs_cluster" "prod" {
  name = "prod"
}
"""

SERVERS = """
module "servers" {
  source           = "../servers"
  cluster          = aws_ecs_cluster.prod.arn
  vpc              = local.vpc
  subnets          = local.subnets
  clients          = [local.network]
  consul_image     = local.consul_image
  consul_ecs_image = local.consul_ecs_image
  destroy_backups  = true
}
"""

# The changelog's steps that keep the servers as they are.
RELEASED_DEFAULTS = "cpu = 1024\nmemory = 2048\naudit_reports = true\n"

STORED = "aws_secretsmanager_secret", "aws_kms_key", "aws_s3_bucket"

# What today's modules change in a state of the release: force_destroy, the CA certificate's policy, the servers' permissions for
# rollback, and the descriptions of two alarms.
UPDATED_BUCKET = "aws_s3_bucket", "update"
UPDATED_SECRET = "aws_secretsmanager_secret", "update"
UPDATED_POLICY = "aws_iam_role_policy", "update"
UPDATED_ALARMS = [("aws_cloudwatch_metric_alarm", "update")] * 2


def git(*arguments: str) -> bytes:
    return subprocess.run(["git", *arguments], capture_output=True, check=True).stdout


class Moved(flow.Example):
    def __init__(self, directory: str, moto: str) -> None:
        flow.Directory.__init__(self, os.path.join(directory, "root"), moto)
        self.modules = directory
        self.network()
        page = git("show", RELEASE + ":docs/older/move-servers.md").decode()
        self.moving, self.blocks = re.findall(r"```hcl\n(.*?)```", page, re.DOTALL)
        self.plane = re.sub(r".*move_from.*\n", "", self.moving)

    def use(self, released: bool, *texts: str) -> None:
        """Puts the modules of the release, or today's, beside a configuration."""
        for name in set(os.listdir(self.modules)) - {"root"}:
            shutil.rmtree(os.path.join(self.modules, name), ignore_errors=True)
        if released:
            subprocess.run(["tar", "-x", "-C", self.modules], input=git("archive", RELEASE + ":deploy/terraform"), check=True)
        else:
            shutil.copytree("deploy/terraform", self.modules, dirs_exist_ok=True)
        self.write("main.tf", "\n".join([ROOT, *texts]))

    def apply_released(self, what: str, *texts: str) -> None:
        self.use(True, *texts)
        self.init()
        self.terraform("0.7.0: applied " + what, "apply", "-auto-approve")

    def planned(self, what: str) -> list[tuple[str, ...]]:
        """Returns the changes of the plan, after it has checked that all stored data stays."""
        self.terraform("planned " + what, "plan", "-out=plan")
        plan = json.loads(self.run("terraform", "show", "-json", "plan"))["resource_changes"]
        resources = [(r["type"], *r["change"]["actions"]) for r in plan if r["mode"] == "managed"]
        stored = sorted(r for r in resources if r[0] in STORED)
        secrets = [("aws_secretsmanager_secret", "no-op")] * 3 + [UPDATED_SECRET]
        assert stored == [("aws_kms_key", "no-op")] * 2 + [UPDATED_BUCKET] + secrets, stored
        changes = sorted(r for r in resources if r[1:] != ("no-op",))
        print(f"{len(changes)} of {len(resources)} resources change: {changes}", flush=True)
        return changes

    def secrets(self) -> list[str]:
        return sorted(s["ARN"] for s in self.aws("secretsmanager").list_secrets()["SecretList"] if "DeletedDate" not in s)

    def unfinished(self) -> None:
        """No way to write the configuration gives a plan, also without the deletion protection."""
        self.use(False, SERVERS, self.moving)
        errors = self.refused("init", "-plugin-dir=" + flow.TERRAFORM + "/plugins")
        assert "Unreadable module directory" in errors, errors

        self.use(False, self.moving)
        errors = self.refused("plan")
        assert 'An argument named "move_from" is not expected' in errors, errors

        unprotected = self.plane.replace("trust_tags", "deletion_protection = false\ntrust_tags")
        self.use(False, unprotected)
        shutil.copy(os.path.join(self.dir, "terraform.tfstate"), os.path.join(self.dir, "unprotected.tfstate"))
        self.run("terraform", "state", "rm", "-state=unprotected.tfstate", flow.GUARD)
        for blocks in "", self.blocks:
            self.use(False, unprotected, blocks)
            errors = self.refused("plan", "-state=unprotected.tfstate", "-refresh=false")
            assert "finish the move from the module servers" in errors and "prevent_destroy" in errors, errors

    def check(self) -> None:
        self.apply_released("the module servers", SERVERS)
        secrets = self.secrets()
        self.apply_released("step 1", SERVERS, self.moving)
        self.unfinished()
        self.apply_released("step 3", self.plane, self.blocks)

        self.plane = self.plane.replace("trust_tags", RELEASED_DEFAULTS + "trust_tags")
        self.use(False, self.plane, self.blocks)
        self.init()
        changes = self.planned("today's modules")
        assert changes == [*UPDATED_ALARMS, UPDATED_POLICY, UPDATED_BUCKET, UPDATED_SECRET], changes

        self.use(False, self.plane.replace("local.consul_image", '"consul:2"'))
        changes = self.planned("a new image, without the blocks of step 3")
        deployment = [("aws_ecs_service", "update"), ("aws_ecs_task_definition", "create", "delete")]
        assert changes == [*UPDATED_ALARMS, *deployment, UPDATED_POLICY, UPDATED_BUCKET, UPDATED_SECRET], changes
        self.terraform("upgraded", "apply", "plan")
        assert len(secrets) == 4 and self.secrets() == secrets, (secrets, self.secrets())


def main() -> None:
    moto, endpoint = flow.start_moto()
    with tempfile.TemporaryDirectory() as directory:
        Moved(directory, endpoint).check()
    moto.stop()


if __name__ == "__main__":
    main()

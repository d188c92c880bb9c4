"""The guide's lines that fail an apply after a rollback. team.py and provider5.py run them, each with its version of the provider."""

import datetime
import json
import os
import re
from pathlib import Path
from typing import Any
from unittest import mock

import flow

STACK = """
provider "aws" {
  skip_metadata_api_check = true
}

variable "image" {}

resource "aws_vpc" "main" {
  cidr_block = "10.30.0.0/16"
}

resource "aws_subnet" "main" {
  vpc_id     = aws_vpc.main.id
  cidr_block = "10.30.0.0/24"
}

resource "aws_ecs_cluster" "prod" {
  name = "rollback"
}

resource "aws_ecs_task_definition" "api" {
  family                = "rollback"
  container_definitions = jsonencode([{ name = "app", image = var.image, memory = 128 }])
  network_mode          = "awsvpc"
  skip_destroy          = true
}
"""

SERVICE = """
  name            = "api"
  cluster         = aws_ecs_cluster.prod.arn
  task_definition = aws_ecs_task_definition.api.arn
  desired_count   = 1

  network_configuration {
    subnets = [aws_subnet.main.id]
  }
"""

STOP_REASON = "Stopped by a user."


class Deployments:
    """Makes moto's deployments last for some reads of the service, and rolls back those of the image bad."""

    def __init__(self) -> None:
        self.update = flow.EC2ContainerServiceBackend.update_service
        self.describe = flow.EC2ContainerServiceBackend.describe_services
        self.status = "SUCCESSFUL"
        self.reads_left = 0

    def begin(self, backend: Any, properties: dict[str, Any]) -> Any:
        (self.service,), _ = self.describe(backend, properties["cluster"], [properties["service"]])
        self.previous = self.service.task_definition
        self.update(backend, properties)
        container, = backend.describe_task_definition(self.service.task_definition).container_definitions
        self.is_bad = container["image"] == "bad"

        old = self.service.deployments[0]
        new = {**old, "id": old["id"] + "1", "createdAt": datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=1)}
        self.service.deployments = [new, {**old, "status": "ACTIVE"}]
        self.status = "IN_PROGRESS"
        self.reads_left = 6  # more than an apply that does not wait makes
        return self.service

    def read(self, backend: Any, *args: Any) -> Any:
        self.reads_left -= 1
        if self.reads_left == 0:
            self.finish()
        return self.describe(backend, *args)

    def finish(self) -> None:
        del self.service.deployments[1:]
        self.status = "ROLLBACK_SUCCESSFUL" if self.is_bad else "SUCCESSFUL"
        self.reads_left = 0
        if self.is_bad:
            self.service.task_definition = self.previous

    def response(self) -> str:
        return json.dumps({"serviceDeployments": [{"status": self.status, "statusReason": STOP_REASON}]})


def guide_service() -> str:
    blocks = re.findall(r"```hcl\n(.*?)```", Path("docs/ecs/terraform.md").read_text(), re.DOTALL)
    block, = (b for b in blocks if "postcondition" in b)
    return str(block.replace("  # and what it had before\n", SERVICE))


def check(directory: str, moto: str, want_error: str) -> None:
    stack = flow.Directory(os.path.join(directory, "rollback"), moto)
    stack.write("main.tf", STACK)
    stack.write("service.tf", 'resource "aws_ecs_service" "api" {' + SERVICE + "}\n")
    stack.terraform("initialized", "init", "-plugin-dir=" + flow.TERRAFORM + "/plugins")
    stack.terraform("applied the first revision", "apply", "-auto-approve", "-var=image=first")

    ecs = Deployments()
    with (
        mock.patch.object(flow.EC2ContainerServiceBackend, "update_service", lambda *args: ecs.begin(*args)),
        mock.patch.object(flow.EC2ContainerServiceBackend, "describe_services", lambda *args: ecs.read(*args)),
        mock.patch.object(flow.EC2ContainerServiceResponse, "describe_service_deployments", lambda _: ecs.response()),
    ):
        stack.terraform("applied a bad revision without the guide's lines", "apply", "-auto-approve", "-var=image=bad")
        assert ecs.status == "IN_PROGRESS", ecs.status
        ecs.finish()

        # The service now differs from the files. The postcondition must block neither this plan, nor that of the fix.
        stack.write("service.tf", guide_service())
        errors = stack.refused("apply", "-auto-approve", "-var=image=bad")
        assert want_error in errors and ecs.status == "ROLLBACK_SUCCESSFUL", (errors, ecs.status)

        stack.terraform("applied the fix", "apply", "-auto-approve", "-var=image=good")
        assert ecs.status == "SUCCESSFUL", ecs.status
        stack.terraform("no change", "plan", "-detailed-exitcode", "-var=image=good")

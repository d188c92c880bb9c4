"""Serves moto with the corrections of flow.py, for test/firstday. It prints its URL, and ends with its standard input. Its arguments
are those of flow.py."""

import sys

import flow


def limit_policies() -> None:
    """moto lacks IAM's quotas for the policies of a role. White space does not count."""
    # These come after flow, whose variables moto reads when it is imported.
    from moto.iam.exceptions import LimitExceededException
    from moto.iam.models import IAMBackend

    put, attach = IAMBackend.put_role_policy, IAMBackend.attach_role_policy

    def size(document: str) -> int:
        return len("".join(document.split()))

    def limited_put(self: IAMBackend, role_name: str, policy_name: str, policy_json: str) -> None:
        policies = {**self.get_role(role_name).policies, policy_name: policy_json}
        if sum(map(size, policies.values())) > 10240:
            raise LimitExceededException("Maximum policy size of 10240 bytes exceeded for role " + role_name)
        put(self, role_name, policy_name, policy_json)

    def limited_attach(self: IAMBackend, policy_arn: str, role_name: str) -> None:
        if len({*self.get_role(role_name).managed_policies, policy_arn}) > 10:
            raise LimitExceededException("Cannot exceed quota for PoliciesPerRole: 10")
        attach(self, policy_arn, role_name)

    IAMBackend.put_role_policy = limited_put
    IAMBackend.attach_role_policy = limited_attach


if __name__ == "__main__":
    limit_policies()
    moto, endpoint = flow.start_moto()
    print(endpoint, flush=True)
    sys.stdin.read()
    moto.stop()

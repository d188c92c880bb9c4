import { Aspects, Validations } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { PolicyStatement } from 'aws-cdk-lib/aws-iam';
import * as nag3 from 'cdk-nag';
import * as nag2 from 'cdk-nag-2';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { followGuide, type Shop, shop } from './shop';

function findingsOfNag2({ app }: Shop): string[] {
  Aspects.of(app).add(new nag2.AwsSolutionsChecks({ reports: false }));
  return app.synth().stacks.flatMap((stack) => stack.messages).flatMap(({ id, entry }) => {
    const rule = /AwsSolutions-(\w+)/.exec(String(entry.data))?.[1];
    return rule ? [`${rule} ${id.slice(1)}`] : [];
  });
}

function findingsOfNag3({ app }: Shop): string[] {
  app.synth();
  return new nag3.AwsSolutionsChecks().validateScope(app).violations.flatMap(({ ruleName, violatingResources }) => {
    const rule = /AwsSolutions-(\w+)/.exec(ruleName)?.[1];
    return violatingResources.map((resource) => `${rule} ${resource.constructPath}`);
  });
}

function addVariable({ web }: Shop): void {
  web.taskDefinition.defaultContainer?.addEnvironment('PASSWORD', 'secret');
}

function allow({ web }: Shop, action: string, resource: string): void {
  web.taskDefinition.addToExecutionRolePolicy(new PolicyStatement({ actions: [action], resources: [resource] }));
}

const variables = 'ECS2 Shop/Web/TaskDef/Resource';
const wildcard = 'IAM5 Shop/Web/TaskDef/ExecutionRole/DefaultPolicy/Resource';

const cases: { name: string; replace?: Record<string, string>; change?: (target: Shop) => void; added: string[] }[] = [
  { name: 'the block adds no finding, and hides none', added: [] },
  {
    name: 'a shared policy and a log group add no finding',
    replace: {
      'cluster,': 'cluster, executionRoles: [api.taskDefinition.executionRole],',
      "name: 'web'": "name: 'web', sidecarLogGroup: 'sidecars'",
    },
    added: [],
  },
  {
    name: "the app's later variables and wildcards are reported",
    change: (target) => {
      addVariable(target);
      allow(target, 's3:GetObject', '*');
    },
    added: [variables, wildcard],
  },
  {
    name: "those of the app's aspects are reported",
    change: (target) => Aspects.of(target.stack).add({
      visit: (construct) => {
        if (construct !== target.web.taskDefinition) return;
        addVariable(target);
        allow(target, 's3:GetObject', 'arn:aws:s3:::files/*');
      },
    }),
    added: [variables, wildcard],
  },
  {
    name: "the app's variables for the sidecar, and servers that admit everybody, are reported",
    replace: {
      "name: 'web'": "name: 'web', environment: { TOKEN: 'secret' }",
      'cluster,': "cluster, parameters: { LoadBalancerClients: '0.0.0.0/0' },",
    },
    added: [variables, 'EC23 Shop/Lictor/Servers/Template/LoadBalancerGroup'],
  },
];

for (const [version, findings] of [[2, findingsOfNag2], [3, findingsOfNag3]] as const) {
  const own = findings(shop());
  for (const { name, replace, change, added } of cases) {
    test(`cdk-nag ${version}: ${name}`, () => {
      // The flag is that of cdk init. It merges the app's statements with the library's.
      const target = followGuide(shop({ '@aws-cdk/aws-iam:minimizePolicies': true }), replace);
      change?.(target);
      assert.deepEqual(findings(target).sort(), [...own, ...added].sort());
    });
  }
}

// The CDK filters a plugin's findings once more, by the acknowledgments that it finds in the app.
test("cdk-nag 3 fails the synthesis only for the app's own findings", () => {
  const checkedShop = () => {
    const target = followGuide(shop());
    const { app, cluster, web, api } = target;
    Validations.of(app).addPlugins(new nag3.AwsSolutionsChecks(app));
    const accepted = ['ECS4', 'VPC7', 'ELB2', 'EC23'].map((rule) => ({ id: `AwsSolutions-${rule}`, reason: 'A default of CDK.' }));
    for (const construct of [cluster, web.loadBalancer, api.loadBalancer]) Validations.of(construct).acknowledge(...accepted);
    return target;
  };
  checkedShop().app.synth();

  const target = checkedShop();
  addVariable(target);
  assert.throws(() => target.app.synth(), /Validation failed/);
});

test('an invalid service is still reported with its path', () => {
  const { app } = followGuide(shop(), { 'loadBalancerPort: 20080': 'loadBalancerPort: 20000' });
  assert.throws(() => app.synth(), /\[Shop\/Web\/TaskDef\] loadBalancerPort: port 20000 is already used/);
});

test("the block passes its settings to the servers, and accepts a fork's images", () => {
  const { stack } = followGuide(shop(), { '${this.account}.dkr.ecr.${this.region}.amazonaws.com': 'ghcr.io/acme/lictor' });
  const template = Template.fromStack(stack);
  template.hasResourceProperties('AWS::CloudFormation::Stack', { Parameters: { UniqueAuditLog: 'true' } });
  template.allResourcesProperties('AWS::ECS::Service', { DeploymentConfiguration: { MinimumHealthyPercent: 100 } });
  assert.match(JSON.stringify(template), /"ghcr.io\/acme\/lictor\/consul-ecs-envoy:\d/);
  assert.doesNotMatch(JSON.stringify(template), /"ecr:/);
});

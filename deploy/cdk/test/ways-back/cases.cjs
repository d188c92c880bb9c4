// An app with a task definition for each case of definitions.jsonl that the library of 0.3.0 can express.
const { App, Stack } = require('aws-cdk-lib');
const ecs = require('aws-cdk-lib/aws-ecs');
const { Mesh } = require('lictor-cdk');
const { readFileSync } = require('node:fs');

const laterOptions = new Set(['rollback', 'loadBalancerPort', 'harden', 'agentsWait', 'startTimeout', 'meshCpu']);
const corrected = new Set(['multiline logs', 'a moved low port']); // docs/older/upgrades.md lists them

const app = new App();
const stack = new Stack(app, 'Cases');
const mesh = new Mesh(stack, 'Mesh', { name: 'lictor', serverAddr: 'https://127.0.0.1:8501', consulEcsImage: 'consul-ecs:1' });
for (const line of readFileSync(`${__dirname}/definitions.jsonl`, 'utf8').trim().split('\n')) {
  const c = JSON.parse(line);
  if (c.refused || corrected.has(c.case) || Object.keys(c.options).some((name) => laterOptions.has(name))) continue;
  const task = new ecs.TaskDefinition(stack, c.case, {
    compatibility: ecs.Compatibility.EC2,
    networkMode: ecs.NetworkMode.AWS_VPC,
    memoryMiB: c.hasMemory ? '512' : undefined,
  });
  task.node.defaultChild.containerDefinitions = c.containers;
  mesh.add(task, { name: 'web', ...c.options });
}
app.synth();

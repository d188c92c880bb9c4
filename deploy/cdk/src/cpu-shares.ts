// The containers' shares of CPU time, as cpu_shares.go in internal/lib/taskdef and in internal/cli/lictor/taskdefinition.
import { Token } from 'aws-cdk-lib';
import { type Container, finishes, isAgent } from './application';

/** What ECS gives a container whose cpu is missing, 0 or 1. */
const minShares = 2;

/** Returns NaN for a cpu that is known only at deployment. */
function cpuOf(container: Container): number {
  return Number(container.cpu ?? 0);
}

function totalCpu(containers: Container[]): number {
  return containers.reduce((total, c) => total + cpuOf(c), 0);
}

/** Throws if meshCpu is invalid for every task definition. */
export function validateMeshCpu(meshCpu = 0): void {
  if (Token.isUnresolved(meshCpu)) throw new Error('meshCpu: it must be known at synthesis: use a number');
  if (!Number.isInteger(meshCpu) || meshCpu < 0 || meshCpu > 196608) {
    throw new Error(`meshCpu: ${meshCpu} must be from 0 to 196608 CPU units, without a fraction`);
  }
}

/** Returns the sidecar and the optional drain with their parts of meshCpu. It throws if ECS would reject the sum. */
export function withMeshCpu(added: Container[], own: Container[], meshCpu: number, taskCpu?: string): Container[] {
  if (meshCpu === 0) return added;
  const limit = Number(taskCpu?.replace(/ *vcpu$/i, '')) * (/vcpu$/i.test(taskCpu ?? '') ? 1024 : 1);
  if (totalCpu(own) + meshCpu > limit) {
    const sum = `${meshCpu} and the ${totalCpu(own)} of your containers`;
    throw new Error(`meshCpu: ${sum} are more than the task's cpu of ${limit}, which ECS rejects: lower them, or remove both`);
  }
  const drainCpu = added.length > 1 ? Math.floor(meshCpu / 4) : 0;
  return added.map((c, i) => ({ ...c, cpu: i === 0 ? meshCpu - drainCpu : drainCpu || undefined }));
}

/** Returns a warning if the application starves the mesh's containers, or they starve it. */
export function cpuSharesWarning(own: Container[], meshCpu: number, taskHasCpu: boolean): string | undefined {
  if (Number.isNaN(totalCpu(own))) return undefined;
  const running = own.filter((c) => !finishes(c, own));
  const withCpu = running.filter((c) => cpuOf(c) > minShares);
  const others = running.filter((c) => !isAgent(c));
  const application = [others.filter((c) => c.portMappings?.length), others].find((found) => found.length > 0) ?? running;
  const applicationHasCpu = application.some((c) => withCpu.includes(c));
  if (meshCpu > minShares) {
    const problem = "cpu is set for the mesh's containers but not for the application, which gets almost no CPU time while they are busy";
    return applicationHasCpu ? undefined : `${problem}: remove meshCpu`;
  }

  const most = Math.max(...withCpu.map(cpuOf));
  const largest = withCpu.find((c) => cpuOf(c) === most);
  if (!largest || most <= 16) return undefined;
  const list = withCpu.map((c) => c.name).join(', ');
  const problem = `cpu is set for ${list} but not for the mesh's containers, which get almost no CPU time in a busy task`;
  if (taskHasCpu || !applicationHasCpu) return `${problem}: remove cpu from ${list}`;
  const advised = Math.floor(Math.min(Math.max(totalCpu(withCpu) / 8, 128), most / 2));
  return `${problem}: set cpu of ${largest.name} to ${most - advised} and meshCpu to ${advised}`;
}

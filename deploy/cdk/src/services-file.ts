// What the library reads of services.yaml, as internal/model/servicesfile does. Only lictor apply validates the file.
import { readFileSync } from 'node:fs';
import { parse } from 'yaml';

/** Each field can be missing or null. */
interface Port {
  readonly protocol?: string | null;
  readonly port?: number | null;
}

/** Its own fields describe its default port. */
interface Service extends Port {
  readonly ports?: Record<string, Port | null> | null;
  readonly calls?: string[] | null;
}

/** The defaults that the file gives a service. */
export interface FileDefaults {
  readonly namePorts: number[];
  readonly rollback: boolean;
}

const httpPort = 80;

/** A services.yaml. */
export class ServicesFile {
  private readonly services: Map<string, Service | null>;

  constructor(readonly path: string) {
    try {
      this.services = new Map(Object.entries(parse(readFileSync(path, 'utf8'))?.services ?? {}));
    } catch (error) {
      throw new Error(`servicesFile: cannot read ${path}: ${error instanceof Error ? error.message : error}`, { cause: error });
    }
  }

  /** Throws if the file lacks the service, or one that it calls. */
  defaultsOf(name: string): FileDefaults {
    const service = this.find(name, `${this.path} has no service "${name}"`);
    const called = (service.calls ?? []).map((other) => this.find(other, `${name} calls "${other}", but ${this.path} has no such service`));
    const ports = called.flatMap((other) => [other, ...Object.values(other.ports ?? {})]);
    const numbers = ports.flatMap((p) => p?.port ?? (isHttp(p) ? [httpPort] : []));
    return { namePorts: [...new Set(numbers)].sort((a, b) => a - b), rollback: isHttp(service) };
  }

  private find(name: string, problem: string): Service {
    if (!this.services.has(name)) throw new Error(`servicesFile: ${problem}: add it there, and run lictor apply first`);
    return this.services.get(name) ?? {};
  }
}

function isHttp(port: Port | null): boolean {
  return ['http', 'http2', 'grpc'].includes(port?.protocol ?? '');
}

import { type IResolvable, Lazy } from 'aws-cdk-lib';
import type { IConstruct } from 'constructs';

/** Returns a resource's property with a change that is made at synthesis, and so sees all that the app adds until then. */
export function changed<T>(owner: IConstruct, property: unknown, change: (resolved: T) => unknown): IResolvable {
  let errors: string[] = [];
  owner.node.addValidation({ validate: () => errors });
  // Uncached: a reference to another stack has its final value only in the last pass.
  return Lazy.uncachedAny({
    produce: (context) => {
      errors = [];
      try {
        return change(context.resolve(property));
      } catch (error) {
        if (!context.preparing || !(error instanceof Error)) throw error;
        errors = [error.message]; // validation follows this pass, and reports the errors of all constructs with their paths
        return property;
      }
    },
  });
}

/** Runs an action, and prefixes its error with a construct's path. */
export function withPath<T>(owner: IConstruct, action: () => T): T {
  try {
    return action();
  } catch (error) {
    if (error instanceof Error) throw new Error(`${owner.node.path}: ${error.message}`, { cause: error });
    throw error;
  }
}

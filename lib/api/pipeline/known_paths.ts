// SPDX-License-Identifier: GPL-2.0-or-later
import { HttpError } from "../../http/problem.ts";
import { respondEmpty } from "../../http/respond.ts";

/** The paths of the API with their methods, for requests that no operation answers. */
export class KnownPaths {
  /** By path template. */
  readonly #methods = new Map<string, string[]>();

  add(template: string, method: string): void {
    this.#methods.set(template, [...this.#methods.get(template) ?? [], method.toUpperCase()]);
  }

  /** Answers requests without an operation: OPTIONS, and 405 or 404 for the others. */
  answer(request: Request): Response {
    // The router does not resolve paths such as "/vms/../hosts" either.
    const path = pathOf(request.url);
    const methods = path === "/*" ? [...this.#methods.values()].flat() : this.#methodsOf(path);
    if (methods === undefined) {
      throw new HttpError(
        "no_such_path",
        `There is no path ${path.slice(0, 200)}; /docs lists all paths`,
      );
    }
    const allow = allowed(methods);
    if (request.method !== "OPTIONS") {
      const why = `${path} does not support ${request.method}, only ${allow}`;
      throw new HttpError("method_not_allowed", why, allow);
    }
    const response = respondEmpty(204);
    response.headers.set("allow", allow);
    return response;
  }

  #methodsOf(path: string): readonly string[] | undefined {
    const steps = path.split("/");
    for (const [template, methods] of this.#methods) {
      const wanted = template.split("/");
      if (wanted.length !== steps.length) continue;
      if (wanted.every((step, at) => step === steps[at] || (step.startsWith("{") && steps[at] !== ""))) {
        return methods;
      }
    }
    return undefined;
  }
}

/**
 * The path of a URL as it was sent. URL.pathname would resolve "..". Works for unix sockets as well
 * (http+unix://…).
 */
function pathOf(url: string): string {
  return /^[^:/?#]+:\/\/[^/?#]*([^?#]*)/.exec(url)?.[1] || "/";
}

/** The value of the Allow header for a path with these operations. */
function allowed(methods: readonly string[]): string {
  const head = methods.includes("GET") ? ["HEAD"] : [];
  return [...new Set([...methods, ...head, "OPTIONS"])].join(", ");
}

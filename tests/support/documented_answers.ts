// SPDX-License-Identifier: GPL-2.0-or-later
/** Checks the answers that tests get against the OpenAPI document, as a validating client would. */
import { type Schema, Validator } from "@cfworker/json-schema";
import { jsonFixture } from "./fixtures.ts";

type Responses = Record<string, { readonly content?: Record<string, { readonly schema: Schema }> }>;
interface Document {
  readonly paths: Record<string, Record<string, { readonly responses: Responses }>>;
  readonly components: { readonly schemas: Record<string, Schema> };
}

/** Of a longer answer, only the first items of each list are checked. */
const LONG_ANSWER = 100_000;
const SAMPLED_ITEMS = 10;

let loaded: ReturnType<typeof load> | undefined;
/** The last answer of each operation. Polls repeat theirs. */
const checked = new Map<string, string>();
const problems = new Set<string>();

function load() {
  const { paths, components } = jsonFixture("api/openapi.json") as Document;
  const routes = Object.entries(paths).map(([template, methods]) => ({
    template,
    methods,
    pattern: new RegExp(`^${template.replace(/\{\w+\}/g, "[^/]+")}$`),
  }));
  const answers = routes.flatMap(({ methods }) => Object.values(methods))
    .flatMap(({ responses }) => Object.values(responses))
    .flatMap(({ content }) => content?.["application/json"]?.schema ?? []);
  return {
    // /vms/import is no /vms/{uuid}.
    routes: routes.sort((a, b) => a.template.split("{").length - b.template.split("{").length),
    // It knows only the schemas below its root. Indexing the whole document would take five times as long.
    validator: new Validator(
      { components: { schemas: components.schemas }, anyOf: answers },
      { schemaKeywords: { components: "schema", schemas: "map" } },
    ),
  };
}

/** How a JSON answer differs from the document. Undefined if it does not, or if no operation has its path. */
export function answerProblem(method: string, url: string, status: number, json: string): string | undefined {
  const { routes, validator } = loaded ??= load();
  const [path = ""] = url.split("?");
  const verb = method.toLowerCase();
  const route = routes.find(({ pattern, methods }) => methods[verb] && pattern.test(path));
  const responses = route?.methods[verb]?.responses;
  const operation = `${method} ${route?.template} ${status}`;
  if (!responses || checked.get(operation) === json) return undefined;
  checked.set(operation, json);
  // A dry run has its own answer under 2XX.
  const schemas = [status, `${Math.floor(status / 100)}XX`, ...status >= 400 ? ["default"] : []]
    .flatMap((key) => responses[key]?.content?.["application/json"]?.schema ?? []);
  if (schemas.length === 0) return `${operation}: no JSON answer with this status is documented`;
  const sample = (_: string, value: unknown) => Array.isArray(value) ? value.slice(0, SAMPLED_ITEMS) : value;
  const body = JSON.parse(json, json.length > LONG_ANSWER ? sample : undefined);
  const results = schemas.map((schema) => validator.validateAt(body, schema));
  if (results.some(({ valid }) => valid)) return undefined;
  const [deepest] =
    results[0]?.errors.toSorted((a, b) => b.keywordLocation.length - a.keywordLocation.length) ?? [];
  return `${operation}: ${deepest?.instanceLocation}: ${deepest?.error}`;
}

/** Fails the test file at its end: an error thrown here could pass for a refusal that a test expects. */
export function requireDocumented(method: string, url: string, status: number, json: string): void {
  const problem = answerProblem(method, url, status, json);
  if (problem === undefined) return;
  if (problems.size === 0) {
    addEventListener("unload", () => {
      throw new Error(`Answers differ from tests/fixtures/api/openapi.json:\n${[...problems].join("\n")}`);
    });
  }
  problems.add(problem);
}

/** Applies {@link requireDocumented} to a JSON response, which stays unread. */
export async function documented(method: string, url: string, response: Response): Promise<Response> {
  const { headers, status, body } = response;
  if (
    body && headers.get("content-type")?.startsWith("application/json") && !headers.has("content-encoding")
  ) {
    const json = await response.clone().text();
    if (json !== "") requireDocumented(method, url, status, json);
  }
  return response;
}

// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Derives the client's types and answer shapes from the OpenAPI document. Inference from the zod schemas
 * would need zod at run time to check answers, and loading it takes longer than most commands run.
 * tests/unit/api/openapi_test.ts writes and checks the files.
 */
import {
  type Content,
  type OpenApiDocument,
  operationsOf,
  type PlacedOperation,
  type Schema,
  shapeNameOf,
} from "../lib/api/docs/openapi.ts";

const HEADER = `// SPDX-License-Identifier: GPL-2.0-or-later
// deno-fmt-ignore-file
// @generated from the API's schemas, which document each field. Do not edit or merge by hand:
// UPDATE_GOLDEN=1 deno test --allow-all --no-check tests/unit/api/openapi_test.ts
`;

/** Its schema describes the input, where most fields are optional. Answers have the model's complete form. */
const VMDEF = "Vmdef";

interface Route {
  /** "GET /vms/{uuid}". */
  readonly key: string;
  readonly operation: PlacedOperation;
  readonly answer: Schema | undefined;
}

/** The text of each generated file, by its path below lib/. */
export function clientFiles(document: OpenApiDocument): Readonly<Record<string, string>> {
  const routes = operationsOf(document).filter(({ tags }) => !tags?.some((tag) => tag.startsWith("Between ")))
    .flatMap(routesOf);
  const results = routes.flatMap(({ operation }) =>
    Object.values(operation.responses).map(({ content }) => jsonOf(content))
  );
  const bodies = routes.map(({ operation }) => jsonOf(operation.requestBody?.content));
  const types = [
    `import type { ${VMDEF} } from "./vm.ts";\n`,
    ...reachable(document, [...results, ...bodies]).map(([name, schema]) =>
      `export ${
        schema.properties ? `interface ${name} ${typeOf(schema)}` : `type ${name} = ${typeOf(schema)};`
      }`
    ),
    "\nexport interface Routes {",
    ...routes.map((route) => `  "${route.key}": ${routeType(route)};`),
    "}",
  ];
  const answered = reachable(document, results);
  const shapes = [
    `import type * as api from "../model/api.gen.ts";\n`,
    "export const SHAPES: Readonly<Record<string, string | Readonly<Record<string, string>>>> = {",
    ...answered.map(([name, schema]) => `  ${name}: ${namedShape(schema)},`),
    "};\n",
    "export const ANSWERS: { readonly [Route in keyof api.Routes]?: string } = {",
    ...routes.flatMap(({ key, answer, operation }) =>
      answer ? `  "${key}": "${shapeOf(answer)}${mayBeEmpty(operation) ? "?" : ""}",` : []
    ),
    "};\n",
    "export interface Shapes {",
    ...Map.groupBy(answered, ([name]) => name[0]).values().map((group) =>
      `  ${group.map(([name]) => `${name}: api.${name};`).join(" ")}`
    ),
    "}",
  ];
  return {
    "model/api.gen.ts": `${HEADER}${types.join("\n")}\n`,
    "client/shapes.gen.ts": `${HEADER}${shapes.join("\n")}\n`,
  };
}

/** A dry run with an answer of its own is a second route. A tracked change reports through its operation. */
function routesOf(operation: PlacedOperation): Route[] {
  const { method, path, responses, parameters = [] } = operation;
  const ok = responses["2XX"] ?? responses[200];
  const [plain, created, accepted] = [ok, responses[201], responses[202]].map((one) => jsonOf(one?.content));
  const isTracked = accepted !== undefined && shapeNameOf(accepted) === "TrackedOperation";
  const hasPreview = plain !== undefined && parameters.some(({ name }) => name === "dry_run") &&
    (responses[204] === undefined || /dry.run/i.test(ok?.description ?? ""));
  return [
    { key: `${method} ${path}`, operation, answer: isTracked ? undefined : created ?? accepted ?? plain },
    ...hasPreview ? [{ key: `${method} ${path}?dry_run=true`, operation, answer: plain }] : [],
  ];
}

function mayBeEmpty({ method, responses }: PlacedOperation): boolean {
  return method === "GET" && responses[204] !== undefined;
}

function jsonOf(content: Content | undefined): Schema | undefined {
  return content?.["application/json"]?.schema;
}

/** The named schemas that these refer to at any depth, sorted by name. */
function reachable(document: OpenApiDocument, roots: readonly (Schema | undefined)[]): [string, Schema][] {
  const found = new Map<string, Schema>();
  const visit = (schema: Schema | boolean | undefined): void => {
    if (typeof schema !== "object") return;
    [schema.items, schema.additionalProperties, ...Object.values(schema.properties ?? {})].forEach(visit);
    const name = shapeNameOf(schema);
    if (name === undefined || name === VMDEF || found.has(name)) return;
    found.set(name, document.components.schemas[name] ?? {});
    visit(found.get(name));
  };
  roots.forEach(visit);
  return [...found].sort(([a], [b]) => a < b ? -1 : 1);
}

function routeType({ operation, answer }: Route): string {
  const { parameters = [], requestBody } = operation;
  const query = parameters.filter((one) => one.in === "query" && one.name !== "dry_run");
  const body = jsonOf(requestBody?.content);
  const parts = [
    ...parameters.filter((one) => one.in === "path").map(({ name }) => `${name}: string`),
    query.length > 0 &&
    `query${query.some(({ required }) => required) ? "" : "?"}: { ${
      query.map(({ name, required, schema }) =>
        `${keyOf(name)}${required ? "" : "?"}: ${parameterType(schema)}`
      ).join("; ")
    } }`,
    requestBody && !body && "body: () => ReadableStream<Uint8Array>",
    body && `body${requestBody?.required ? "" : "?"}: ${typeOf(body)}`,
    `answer: ${answer ? typeOf(answer) + (mayBeEmpty(operation) ? " | undefined" : "") : "unknown"}`,
  ];
  return `{ ${parts.filter(Boolean).join("; ")} }`;
}

/** A number can be passed as the user typed it, since the server validates it. */
function parameterType(schema: Schema): string {
  const kind = kindOf(schema);
  return kind === "boolean" ? kind : kind === "number" ? "number | string" : "string";
}

function typeOf(schema: Schema): string {
  const { items, properties, required = [], additionalProperties: values } = schema;
  if (schema.$ref) return shapeNameOf(schema) ?? "";
  if (schema.enum) return schema.enum.map((value) => JSON.stringify(value)).join(" | ");
  if (items) return `readonly ${typeOf(items).replace(/^.* .*$/, "($&)")}[]`;
  if (properties) {
    const fields = Object.entries(properties).map(([name, field]) =>
      `readonly ${keyOf(name)}${
        required.includes(name) ? `: ${typeOf(field)}` : `?: ${typeOf(field)} | undefined`
      }`
    );
    return `{ ${fields.join("; ") || "readonly [name: string]: unknown"} }`;
  }
  if (typeof values === "object") return `Readonly<Record<string, ${typeOf(values)}>>`;
  return kindOf(schema) + (isNullable(schema) ? " | null" : "");
}

function namedShape(schema: Schema): string {
  if (!schema.properties) return `"${shapeOf(schema)}"`;
  const fields = Object.entries(schema.properties).map(([name, field]) =>
    `${keyOf(name)}: "${shapeOf(field)}${schema.required?.includes(name) ? "" : "?"}"`
  );
  return `{ ${fields.join(", ")} }`;
}

/** In the notation of lib/client/read.ts. */
function shapeOf(schema: Schema): string {
  const { items, additionalProperties: values } = schema;
  if (items) return `${shapeOf(items)}[]`;
  if (typeof values === "object") return `${shapeOf(values)}{}`;
  return (shapeNameOf(schema) ?? kindOf(schema)) + (isNullable(schema) ? "|null" : "");
}

function kindOf({ type }: Schema): string {
  const [first = ""] = [type].flat();
  return first === "integer" ? "number" : ["string", "number", "boolean"].includes(first) ? first : "unknown";
}

function isNullable({ type }: Schema): boolean {
  return [type].flat().includes("null");
}

function keyOf(name: string): string {
  return /^[a-z_]\w*$/i.test(name) ? name : JSON.stringify(name);
}

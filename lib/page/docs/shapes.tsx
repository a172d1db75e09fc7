// SPDX-License-Identifier: GPL-2.0-or-later
import { useState } from "preact/hooks";
import { type OpenApiDocument, resolved, type Schema, shapeNameOf } from "../../api/docs/openapi.ts";
import { INT16_MAX, INT32_MAX } from "../../model/limits.ts";
import { Prose, Words } from "./prose.tsx";

/** How the fragment of a shape begins. */
export const SHAPE_PREFIX = "shape-";

/** Limits that only come from the size of a number. */
const TECHNICAL_LIMITS = [INT16_MAX, INT32_MAX, Number.MAX_SAFE_INTEGER];

interface OfSchema {
  readonly api: OpenApiDocument;
  readonly schema: Schema;
}

/** A parameter, a header, or a field of an object. */
export interface Field {
  readonly name: string;
  readonly schema: Schema;
  readonly description?: string | undefined;
  readonly required?: boolean | undefined;
  readonly deprecated?: boolean | undefined;
}

/** The page of a named shape. */
export function ShapePage({ api, name }: { readonly api: OpenApiDocument; readonly name: string }) {
  const schema = api.components.schemas[name] ?? {};
  return (
    <article>
      <h1>{name}</h1>
      <Prose text={descriptionOf(schema)} />
      {schema.properties ? <Inside api={api} schema={schema} /> : <ValueTable schema={schema} />}
    </article>
  );
}

/** The type of a value in a few words. Named shapes are links. */
export function TypeOf({ schema }: { readonly schema: Schema }) {
  const name = shapeNameOf(schema);
  if (name !== undefined) return <a href={`#${SHAPE_PREFIX}${name}`}>{name}</a>;
  const { type = "any JSON", format, items, minimum = 0, maximum } = schema;
  if (items) {
    return (
      <>
        array of <TypeOf schema={items} />
      </>
    );
  }
  const hasRange = maximum !== undefined && !TECHNICAL_LIMITS.includes(maximum);
  return <>{format === "uuid" ? "UUID" : [type].flat().join(" or ")}{hasRange && ` ${minimum}–${maximum}`}</>;
}

/** The fields of an object, or of the elements of an array. Nothing for other values. */
export function Inside({ api, schema }: OfSchema) {
  const { properties = {}, required = [] } = elementOf(api, schema);
  const fields = Object.entries(properties).map(([name, field]) => ({
    name,
    schema: field,
    description: descriptionOf(resolved(api, field)) ?? field.items?.description,
    required: required.includes(name),
    deprecated: field.deprecated,
  }));
  return fields.length > 0 ? <Fields api={api} fields={fields} /> : null;
}

/** Each field with its type, its meaning and its values. Those of an inner object can be unfolded. */
export function Fields(
  { api, fields }: { readonly api: OpenApiDocument; readonly fields: readonly Field[] },
) {
  return (
    <ul class="members">
      {fields.map(({ name, schema, description, required, deprecated }) => (
        <li key={name}>
          <div>
            <code class="key">{name}</code>{" "}
            <span class="type">
              <TypeOf schema={schema} />
            </span>
            {required && <span class="mark">required</span>}
            {deprecated && <span class="mark">deprecated</span>}
          </div>
          {description && (
            <p>
              <Words text={description} />
            </p>
          )}
          <Values schema={elementOf(api, schema)} />
          <Folded api={api} schema={schema} />
        </li>
      ))}
    </ul>
  );
}

/** Inner fields are only drawn when they are opened, because a definition has hundreds. */
function Folded({ api, schema }: OfSchema) {
  const [isOpen, setOpen] = useState(false);
  const count = Object.keys(elementOf(api, schema).properties ?? {}).length;
  if (count === 0) return null;
  return (
    <details onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary>{count === 1 ? "1 field" : `${count} fields`}</summary>
      {isOpen && <Inside api={api} schema={schema} />}
    </details>
  );
}

function Values({ schema }: { readonly schema: Schema }) {
  if (schema.enum === undefined) return null;
  return (
    <p class="values">
      {schema.enum.map((value, at) => (
        <span key={at} class="tag">
          <code>{String(value)}</code> {schema["x-enum-varnames"]?.[at]}
        </span>
      ))}
    </p>
  );
}

function ValueTable({ schema }: { readonly schema: Schema }) {
  const rows = schema["x-extensible-enum"] ??
    schema.enum?.map((value, at) => ({ value, description: schema["x-enum-varnames"]?.[at] }));
  if (!rows?.some(({ description }) => description)) return <Values schema={schema} />;
  return (
    <table>
      <thead>
        <tr>
          <th>Value</th>
          <th>Meaning</th>
        </tr>
      </thead>
      <tbody>
        {rows.map(({ value, description }, at) => (
          <tr key={at}>
            <td>
              <code>{String(value)}</code>
            </td>
            <td>
              <Words text={description} />
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function elementOf(api: OpenApiDocument, schema: Schema): Schema {
  const whole = resolved(api, schema);
  return whole.items ? elementOf(api, whole.items) : whole;
}

/** The description of an enumeration also lists its values, for tools that do not show their names. */
function descriptionOf({ description, enum: values, "x-enum-varnames": names }: Schema): string | undefined {
  return description?.replace(`: ${names?.map((name, at) => `${values?.[at]} ${name}`).join(", ")}`, "");
}

// SPDX-License-Identifier: GPL-2.0-or-later
import type { Content, OpenApiDocument, PlacedOperation, ResponseObject } from "../../api/docs/openapi.ts";
import { Method, Prose, Words } from "./prose.tsx";
import { Fields, Inside, SHAPE_PREFIX, TypeOf } from "./shapes.tsx";
import { Trial } from "./trial.tsx";

const PLACES = { path: "Path parameters", query: "Query parameters", header: "Request headers" } as const;

const AUDIENCES: Readonly<Record<string, string>> = {
  public: "Needs no token",
  peer: "Only for other hosts",
};

/** All about one operation, and beside it the form that sends it. */
export function OperationPage(
  { api, operation }: { readonly api: OpenApiDocument; readonly operation: PlacedOperation },
) {
  const { operationId, method, path, summary, description, parameters = [], requestBody } = operation;
  const access = operation["x-virtx-access"];
  const answers = Object.entries(operation.responses).toSorted(([a], [b]) => a < b ? -1 : 1);
  return (
    <article class="operation">
      <header>
        <h1>{summary}</h1>
        <p class="line">
          <Method method={method} /> <code>{path}</code>
        </p>
        <p>
          <span class="tag">
            <code>{operationId}</code>
          </span>
          <span class="tag">{AUDIENCES[access] ?? `Needs the role ${access}`}</span>
          {operation.deprecated && <span class="tag mark">deprecated</span>}
        </p>
        <Prose text={description} />
      </header>
      <Trial api={api} operation={operation} />
      <div>
        {requestBody && (
          <section>
            <h2>{requestBody.required ? "Body" : "Body (optional)"}</h2>
            <Body api={api} content={requestBody.content} />
          </section>
        )}
        {Object.entries(PLACES).map(([place, title]) => {
          const fields = parameters.filter((parameter) => parameter.in === place);
          return fields.length > 0 && (
            <section key={place}>
              <h2>{title}</h2>
              <Fields api={api} fields={fields} />
            </section>
          );
        })}
        <section>
          <h2>Responses</h2>
          {answers.filter(([status]) => status < "4").map(([status, answer], at) => (
            <Answer key={status} api={api} status={status} answer={answer} isOpen={at === 0} />
          ))}
        </section>
        <section>
          <h2>Errors</h2>
          <p>
            Each is a <a href={`#${SHAPE_PREFIX}Problem`}>Problem</a>. Its{" "}
            <a href={`#${SHAPE_PREFIX}ErrorCode`}>code</a> says more than the status.
          </p>
          <table>
            <thead>
              <tr>
                <th>Status</th>
                <th>Meaning</th>
              </tr>
            </thead>
            <tbody>
              {answers.filter(([status]) => status >= "4").map(([status, { description }]) => (
                <tr key={status}>
                  <td>
                    <code>{status}</code>
                  </td>
                  <td>{description}</td>
                </tr>
              ))}
            </tbody>
          </table>
        </section>
      </div>
    </article>
  );
}

function Answer({ api, status, answer: { description, content, headers = {} }, isOpen }: {
  readonly api: OpenApiDocument;
  readonly status: string;
  readonly answer: ResponseObject;
  readonly isOpen: boolean;
}) {
  const fields = Object.entries(headers).map(([name, header]) => ({ name, ...header }));
  return (
    <details class="answer" open={isOpen}>
      <summary>
        <code class="key">{status}</code> <Words text={description} />
      </summary>
      {content ? <Body api={api} content={content} /> : <p class="muted">No body</p>}
      {fields.length > 0 && (
        <>
          <h3>Headers</h3>
          <Fields api={api} fields={fields} />
        </>
      )}
    </details>
  );
}

function Body({ api, content }: { readonly api: OpenApiDocument; readonly content: Content }) {
  return (
    <>
      {Object.entries(content).map(([type, { schema }]) => (
        <div key={type}>
          <p class="type">
            <TypeOf schema={schema} /> as {type}
          </p>
          <Inside api={api} schema={schema} />
        </div>
      ))}
    </>
  );
}

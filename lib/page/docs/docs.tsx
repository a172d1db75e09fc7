// SPDX-License-Identifier: GPL-2.0-or-later
import { render } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { type OpenApiDocument, operationsOf } from "../../api/docs/openapi.ts";
import { messageOf, request } from "../live/api.ts";
import { Contents } from "./contents.tsx";
import { OperationPage } from "./operation.tsx";
import { Prose } from "./prose.tsx";
import { SHAPE_PREFIX, ShapePage } from "./shapes.tsx";

/** The documentation of the API. It shows the operation or shape that the fragment of the URL names. */
function Docs({ api }: { readonly api: OpenApiDocument }) {
  const [place, setPlace] = useState(location.hash.slice(1));
  const main = useRef<HTMLElement>(null);
  useEffect(() => {
    addEventListener("hashchange", () => {
      setPlace(location.hash.slice(1));
      main.current?.focus({ preventScroll: true });
      scrollTo(0, 0);
    });
  }, []);
  const operation = operationsOf(api).find(({ operationId }) => operationId === place);
  const shape = Object.keys(api.components.schemas).find((name) => SHAPE_PREFIX + name === place);
  const title = operation?.summary ?? shape;
  useEffect(() => void (document.title = `${title ?? "API"} · virtxd`), [title]);
  return (
    <div class={title === undefined ? "docs" : "docs inner"}>
      <header>
        <a href="#" class="title">
          <img src="/ui/files/icon.svg" alt="" width="26" height="26" />
          API <span class="muted">{api.info.version}</span>
        </a>
        <a href="/openapi.json">openapi.json</a>
        <a href="/ui/">Cluster</a>
      </header>
      <Contents api={api} place={place} />
      <main ref={main} tabIndex={-1}>
        {title !== undefined && <a href="#" class="back">← All operations</a>}
        {operation
          ? <OperationPage key={place} api={api} operation={operation} />
          : shape
          ? <ShapePage key={place} api={api} name={shape} />
          : <Overview api={api} />}
      </main>
    </div>
  );
}

function Overview({ api }: { readonly api: OpenApiDocument }) {
  return (
    <article>
      <h1>The virtxd API</h1>
      <p>
        Begin with <a href="#VmList">the list of VMs</a>, and then <a href="#VmCreate">create one</a>,{" "}
        <a href="#VmBoot">start it</a> and{" "}
        <a href="#Events">follow the events</a>. Each operation can be tried on its page, which also shows the
        command for curl.
      </p>
      <p>
        In a secured cluster that command needs two variables. <code>TOKEN</code> is what{" "}
        <code>virtx token create</code> prints. <code>CURL_CA_BUNDLE</code> is the path of a file with{" "}
        <a href="#ClusterAuthority">the cluster CA</a>.
      </p>
      <h2>Rules for all operations</h2>
      <Prose text={api.info.description} />
      <h2>Errors</h2>
      <p>
        Each error is a <a href={`#${SHAPE_PREFIX}Problem`}>Problem</a> with one of{" "}
        <a href={`#${SHAPE_PREFIX}ErrorCode`}>these codes</a>.
      </p>
    </article>
  );
}

render(
  await request("GET /openapi.json").then((answer): Promise<OpenApiDocument> => answer.json()).then(
    (api) => <Docs api={api} />,
    (error) => <p role="alert" class="note bad">Cannot load the documentation: {messageOf(error)}</p>,
  ),
  document.body,
);

// SPDX-License-Identifier: GPL-2.0-or-later
/** A program that runs every HTTP client against the misbehaving peer. See http_client_trials.ts. */
import { createHash, X509Certificate } from "node:crypto";
import { askIssuer } from "../../lib/access/oidc/ask_issuer.ts";
import { readAuthorities } from "../../lib/client/authority.ts";
import { offeredImages } from "../../lib/client/simplestreams.ts";
import { Redfish } from "../../lib/features/ha/server/fence/redfish.ts";
import { Session } from "../../lib/features/imports/server/vsphere/session.ts";
import { sendWebhook } from "../../lib/features/notifications/server/webhook.ts";
import { Done } from "../../lib/features/replication/schema/protocol.ts";
import { Link } from "../../lib/features/replication/server/remotes/link.ts";
import { ApiClient } from "../../lib/http/client.ts";
import { WebSocketClient } from "../../lib/http/websocket_client.ts";
import { VirtxError } from "../../lib/model/error.ts";
import { postPublic } from "../../lib/peers/public_request.ts";
import { SecureChannel } from "../../lib/peers/secure_channel.ts";
import type { Credentials } from "../../lib/pki/credentials.ts";
import { CurrentCredentials } from "../../lib/pki/current_credentials.ts";
import { writeAll } from "../../lib/std/bytes.ts";
import { download, downloadText } from "../../lib/storage/images/download.ts";
import type { ClientName, Trial } from "./http_client_trials.ts";
import { type Scene, serveBadly } from "./misbehaving_peer.ts";

const { trials, credentials, timeoutMs }: { trials: Trial[]; credentials: Credentials; timeoutMs: number } =
  await new Response(Deno.stdin.readable).json();
const { host: uuid, certificate, trusted } = credentials;
const { signal } = new AbortController();
const what = "Cannot call";

/** One answer that suits all clients. */
const body = JSON.stringify({
  Members: [{ "@odata.id": "/redfish/v1/Systems/1" }],
  UUID: uuid,
  PowerState: "On",
});

const SOAP_BODY = `<Envelope><Body><Response>${body}</Response></Body></Envelope>`;

function notify(url: string, ca: string): Promise<unknown> {
  const target = { name: "", id: "", created: 0, url, ca, to: [], only: [], except: [] };
  const secret = JSON.stringify({ url, key: "a2V5" });
  return sendWebhook(
    { ...target, severity: "critical" },
    { notices: [], dropped: 1 },
    { sender: "", secret, signal },
  );
}

const CLIENTS: Readonly<Record<ClientName, (url: string, at: Trial) => Promise<unknown>>> = {
  image(url) {
    const checksum = createHash("sha256").update(body).digest("hex");
    return Array.fromAsync(download({ url, checksum, maxBytes: body.length, progress() {} }));
  },
  checksums: async (url) => JSON.parse(await downloadText(url, 1_024) ?? ""),
  catalogue: (url) => offeredImages(url, "amd64"),
  oidcKeys: async (url) => JSON.parse((await askIssuer(url)).text),
  oidcToken: async (url) => JSON.parse((await askIssuer(url, { form: { code: "once" } })).text),
  webhook: (url) => notify(url, trusted),
  pinnedWebhook: (url) => notify(url, certificate),
  redfish(address, at) {
    const fingerprint = new X509Certificate(certificate).fingerprint256;
    return new Redfish(at, { host: uuid, system: uuid, address, user: "", poweron: false, fingerprint }, "")
      .state();
  },
  vsphere(url) {
    const fingerprint = new X509Certificate(certificate).fingerprint256;
    return Session.open({ url, user: "", password: "", fingerprint }, signal);
  },
  clusterCa: (_, at) => readAuthorities(at),
  join: (url) => postPublic(url, trusted, {}, what),
  api: (address) => new ApiClient({ address, authorities: trusted, timeoutMs }).request("POST", "/vms", {}),
  prototype: (address) => new ApiClient({ address, timeoutMs }).request("GET", "/vms", {}),
  remote: (_, { hostname, port }) =>
    new Link({ name: "dr", address: `${hostname}:${port}`, authorities: trusted }).call("", {}, Done, {
      timeoutMs,
    }),
  peer: (url, { hostname, port }) =>
    new SecureChannel(new CurrentCredentials(credentials)).exchange(
      {
        uuid,
        name: "virt2",
        address: hostname,
        port,
        hostPort: port,
        prototype: false,
        capabilities: new Set(),
      },
      { method: "POST", url, headers: new Headers(), body: "{}", timeoutMs, what },
      (response) => response.json(),
    ),
  console: (_, { hostname, port }) =>
    WebSocketClient.open({
      to: { hostname, port, ...port === 443 && { tls: { caCerts: [trusted] } } },
      path: "/console",
      authority: hostname,
      protocol: "binary",
      headers: new Headers(),
      timeoutMs,
      what,
    }),
};

const scenes = new Map<string, Scene>();
serveBadly(scenes, { cert: certificate, key: credentials.key });
const outcomes = await Promise.all(trials.map(async (trial) => {
  const { client, fault, hostname, port } = trial;
  // A slow body takes longer than the client tolerates silence.
  const slowMs = client.startsWith("oidc") ? 7_000 : client === "redfish" ? 14_000 : 125_000;
  const scene = {
    fault,
    body: client === "vsphere" ? SOAP_BODY : body,
    slowMs,
    requests: [],
    connections: 0,
  };
  scenes.set(hostname, scene);
  const result = await CLIENTS[client](`${port === 80 ? "http" : "https"}://${hostname}/file`, trial).then(
    () => "ok",
    (error) => error instanceof VirtxError ? `${error.kind}: ${error.message}` : `defect: ${error.stack}`,
  );
  return { ...trial, result, requests: scene.requests };
}));
await writeAll(Deno.stdout, new TextEncoder().encode(JSON.stringify(outcomes)));
Deno.exit();

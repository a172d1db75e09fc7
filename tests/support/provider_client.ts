// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import grpc from "@grpc/grpc-js";
import { kindsOf } from "../../lib/cli/apply/kinds.ts";
import type { Identity } from "../../lib/features/opentofu/cli/protocol/certificate.ts";
import { CALL_MESSAGES, type Calls, loadCodecs } from "../../lib/features/opentofu/cli/protocol/messages.ts";
import { ValueCodec, type Values } from "../../lib/features/opentofu/cli/protocol/values.ts";
import { ResourceType } from "../../lib/features/opentofu/cli/resources/resource_type.ts";
import { fromFields } from "../../lib/features/opentofu/cli/schema/fields.ts";
import { VIRTXD } from "./program.ts";

const codecOf = loadCodecs();
export const values = new ValueCodec();
const VM = new ResourceType((await kindsOf([])).find(({ name }) => name === "vm") ?? assert.fail());
export const type = VM.name;

/** Starts the provider as go-plugin does. */
export async function startProvider(home: string, server: string, own: Identity) {
  const [program = "", ...args] = VIRTXD;
  const child = new Deno.Command(program, {
    args: [...args, "provider", "serve"],
    cwd: home,
    env: {
      HOME: home,
      VIRTX_API_SERVER: server,
      PLUGIN_PROTOCOL_VERSIONS: "5,6",
      PLUGIN_CLIENT_CERT: own.certificate,
    },
    stdout: "piped",
  }).spawn();
  let handshake = "";
  for await (const text of child.stdout.pipeThrough(new TextDecoderStream())) {
    if ((handshake += text).includes("\n")) break;
  }
  const [, address = "", der = ""] = /^1\|6\|tcp\|(127\.0\.0\.1:\d+)\|grpc\|([\w+/]+)\n$/.exec(handshake) ??
    assert.fail(handshake);
  const pem = `-----BEGIN CERTIFICATE-----\n${
    Buffer.from(der, "base64").toString("base64")
  }\n-----END CERTIFICATE-----\n`;
  const send = async (
    path: string,
    [request, response]: readonly [string, string],
    message: object,
    as = own,
  ) => {
    const credentials = grpc.credentials.createSsl(
      Buffer.from(pem),
      Buffer.from(as.key),
      Buffer.from(as.certificate),
    );
    const client = new grpc.Client(address, credentials, {
      "grpc.ssl_target_name_override": "localhost",
      "grpc.enable_http_proxy": 0,
    });
    const answer = Promise.withResolvers<unknown>();
    const encode = (sent: object) => Buffer.from(codecOf(request).encode(sent));
    client.makeUnaryRequest(
      path,
      encode,
      codecOf(response).decode,
      message,
      (error, got) => error ? answer.reject(error) : answer.resolve(got),
    );
    return Object(await answer.promise.finally(() => client.close()));
  };
  return {
    child,
    call: (name: keyof Calls, message: object, as = own) =>
      send(`/tfplugin6.Provider/${name}`, CALL_MESSAGES[name], message, as),
    shutdown: () => send("/plugin.GRPCController/Shutdown", ["Empty", "Empty"], {}),
    async [Symbol.asyncDispose]() {
      await Promise.try(() => child.kill("SIGKILL")).catch(() => {});
      await child.status;
    },
  };
}

/** Plans and applies changes of a VM, as OpenTofu does. */
export function vmResource(provider: Awaited<ReturnType<typeof startProvider>>) {
  const config = (fields: object) =>
    fromFields(VM.block, { name: "web", memory: "64MiB", disks: [{ size: "2MiB" }], ...fields });
  const plan = (prior: Values | null, wanted: Values | null) =>
    provider.call("PlanResourceChange", { type, prior: values.encode(prior), config: values.encode(wanted) });
  const stateIn = (answer: { state: { msgpack: Uint8Array }; diagnostics: unknown[] }) => {
    assert.deepEqual(answer.diagnostics, []);
    return values.decode(answer.state);
  };
  const apply = async (prior: Values | null, wanted: Values | null) => {
    const planned = values.encode(stateIn(await plan(prior, wanted)));
    return stateIn(
      await provider.call("ApplyResourceChange", { type, prior: values.encode(prior), planned }),
    );
  };
  return { config, plan, stateIn, apply };
}

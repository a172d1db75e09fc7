// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import grpc from "@grpc/grpc-js";
import { kindsOf } from "../../lib/cli/apply/kinds.ts";
import { CLI_FEATURES } from "../../lib/features/cli.ts";
import type { Identity } from "../../lib/features/opentofu/cli/protocol/certificate.ts";
import { CALL_MESSAGES, type Calls, loadCodecs } from "../../lib/features/opentofu/cli/protocol/messages.ts";
import { ValueCodec, type Values } from "../../lib/features/opentofu/cli/protocol/values.ts";
import { ResourceType } from "../../lib/features/opentofu/cli/resources/resource_type.ts";
import { fromFields } from "../../lib/features/opentofu/cli/schema/fields.ts";
import { VIRTXD } from "./program.ts";

const codecOf = loadCodecs();
export const values = new ValueCodec();
const KINDS = await kindsOf(CLI_FEATURES);
export const type = "virtx_vm";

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
  const connect = (as: Identity): grpc.Client => {
    const credentials = grpc.credentials.createSsl(
      Buffer.from(pem),
      Buffer.from(as.key),
      Buffer.from(as.certificate),
    );
    return new grpc.Client(address, credentials, {
      "grpc.ssl_target_name_override": "localhost",
      "grpc.enable_http_proxy": 0,
    });
  };
  // One connection, as with go-plugin. Deno's HTTP/2 server can abort when clients come and go.
  const connection = connect(own);
  const send = async (
    path: string,
    [request, response]: readonly [string, string],
    message: object,
    as = own,
  ) => {
    const client = as === own ? connection : connect(as);
    const answer = Promise.withResolvers<unknown>();
    const encode = (sent: object) => Buffer.from(codecOf(request).encode(sent));
    client.makeUnaryRequest(
      path,
      encode,
      codecOf(response).decode,
      message,
      (error, got) => error ? answer.reject(error) : answer.resolve(got),
    );
    return Object(await answer.promise.finally(() => client === connection || client.close()));
  };
  return {
    child,
    call: (name: keyof Calls, message: object, as = own) =>
      send(`/tfplugin6.Provider/${name}`, CALL_MESSAGES[name], message, as),
    shutdown: () => send("/plugin.GRPCController/Shutdown", ["Empty", "Empty"], {}),
    async [Symbol.asyncDispose]() {
      await Promise.try(() => child.kill("SIGKILL")).catch(() => {});
      await child.status;
      connection.close();
    },
  };
}

type Provider = Awaited<ReturnType<typeof startProvider>>;

export function vmResource(provider: Provider) {
  return resource(provider, "vm", { name: "web", memory: "64MiB", disks: [{ size: "2MiB" }] });
}

/** Plans and applies changes of an object, as OpenTofu does. @param warns whether plans may */
export function resource(provider: Provider, kind: string, usual: object, warns = false) {
  const isExpected = (diagnostic: unknown): boolean =>
    warns && Object(diagnostic).summary.startsWith("About ");
  const { name: type, block } = new ResourceType(
    KINDS.find(({ name }) => name === kind) ?? assert.fail(kind),
  );
  const config = (fields: object) => fromFields(block, { ...usual, ...fields });
  /** What the provider has sent with each state. */
  const privates = new Map<Values | null, Uint8Array>();
  const plan = (prior: Values | null, wanted: Values | null, stored = privates.get(prior)) =>
    provider.call("PlanResourceChange", {
      type,
      prior: values.encode(prior),
      config: values.encode(wanted),
      private: stored,
    });
  const stateIn = (
    answer: { state: { msgpack: Uint8Array }; private: Uint8Array; diagnostics: unknown[] },
  ) => {
    assert.deepEqual(answer.diagnostics.filter((one) => !isExpected(one)), []);
    const state = values.decode(answer.state);
    if (state) privates.set(state, answer.private);
    return state;
  };
  const read = async (state: Values | null) =>
    stateIn(
      await provider.call("ReadResource", {
        type,
        state: values.encode(state),
        private: privates.get(state),
      }),
    );
  const apply = async (prior: Values | null, wanted: Values | null) => {
    const answer = await plan(prior, wanted);
    const planned = values.encode(stateIn(answer));
    return stateIn(
      await provider.call("ApplyResourceChange", {
        type,
        prior: values.encode(prior),
        planned,
        private: answer.private,
      }),
    );
  };
  const replace = async (prior: Values | null, wanted: Values) => {
    const successor = await plan(null, wanted, (await plan(prior, wanted)).private);
    stateIn(successor);
    const deletion = {
      type,
      prior: values.encode(prior),
      planned: values.encode(null),
      private: successor.private,
    };
    stateIn(await provider.call("ApplyResourceChange", deletion));
    return await apply(null, wanted);
  };
  return { config, plan, stateIn, read, apply, replace };
}

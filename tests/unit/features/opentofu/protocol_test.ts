// SPDX-License-Identifier: GPL-2.0-or-later
/** The provider as its client sees it. tests/long/features/opentofu has the real OpenTofu. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import grpc from "@grpc/grpc-js";
import { kindsOf } from "../../../../lib/cli/apply/kinds.ts";
import { PROVIDER_BLOCK } from "../../../../lib/features/opentofu/cli/connection.ts";
import { type Identity, localIdentity } from "../../../../lib/features/opentofu/cli/protocol/certificate.ts";
import {
  CALL_MESSAGES,
  type Calls,
  loadCodecs,
} from "../../../../lib/features/opentofu/cli/protocol/messages.ts";
import { UNKNOWN, ValueCodec, type Values } from "../../../../lib/features/opentofu/cli/protocol/values.ts";
import { ResourceType } from "../../../../lib/features/opentofu/cli/resources/resource_type.ts";
import { fromFields } from "../../../../lib/features/opentofu/cli/schema/fields.ts";
import { runInProcess } from "../../../support/cli_in_process.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { VIRTXD } from "../../../support/program.ts";
import { SecuredDaemon } from "../../../support/secured_daemon.ts";
import { applying } from "../../cli/apply/support/applying.ts";

const codecOf = loadCodecs();
const values = new ValueCodec();
const VM = new ResourceType((await kindsOf([])).find(({ name }) => name === "vm") ?? assert.fail());
const type = VM.name;

/** Starts the provider as go-plugin does. */
async function startProvider(home: string, server: string, own: Identity) {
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

Deno.test("the provider takes a VM through its life by the plugin protocol", async (t) => {
  const step = dependentSteps(t);
  await using daemon = await SecuredDaemon.start();
  const { virtx, names } = applying(daemon);
  await using provider = await startProvider(
    daemon.root.path,
    `unix:${daemon.socket}`,
    await localIdentity(Date.now()),
  );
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
  let state: Values | null = null;

  await step("only its own client may call it", async () => {
    await assert.rejects(provider.call("GetProviderSchema", {}, await localIdentity(Date.now())));
    const { resources, dataSources } = await provider.call("GetProviderSchema", {});
    assert.ok(resources.virtx_port_forward && dataSources.virtx_hosts);
    const settings = values.encode(fromFields(PROVIDER_BLOCK, {}));
    assert.deepEqual((await provider.call("ConfigureProvider", { config: settings })).diagnostics, []);
  });

  await step("a create refuses a name that exists, and a mistake at its attribute", async () => {
    const [taken] = (await plan(null, config({ name: "test" }))).diagnostics;
    assert.match(taken.detail, /^name is taken/);
    const [wrong] = (await plan(null, config({ disks: [{ size: "20" }] }))).diagnostics;
    assert.deepEqual(wrong.path.toJSON(), {
      steps: [{ attribute: "disk" }, { index: "0" }, { attribute: "size" }],
    });
  });

  await step("a create fills in the UUID", async () => {
    assert.equal(stateIn(await plan(null, config({})))?.uuid, UNKNOWN);
    state = await apply(null, config({}));
    assert.equal(`${String(state?.id)}\n`, (await virtx("vm list --name web -o template={uuid}")).stdout);
  });

  await step("a refresh finds drift, and an update undoes it", async () => {
    await virtx("vm update web --memory 96MiB");
    await apply(null, config({ name: "other" })); // the provider reads the cluster anew after a change
    state = stateIn(await provider.call("ReadResource", { type, state: values.encode(state) }));
    assert.deepEqual(state?.drift, ["memory is 96 MiB, but should be 64 MiB"]);
    state = await apply(state, config({}));
    assert.match((await virtx("vm export web")).stdout, /^memory: 64MiB/m);
  });

  await step("a delete uses the trash", async () => {
    assert.equal(await apply(state, null), null);
    assert.equal(await names("vm list"), "other test");
    await virtx("trash restore web");
  });

  await step("it ignores Ctrl-C, and ends when it is told to", async () => {
    provider.child.kill("SIGINT");
    await provider.call("StopProvider", {});
    await provider.shutdown();
    assert.equal((await provider.child.status).code, 0);
  });
});

Deno.test("the provider refuses to run by hand, or without TLS", async () => {
  assert.match((await runInProcess("provider serve")).stderr, /Only OpenTofu or Terraform/);
  const { stderr } = await runInProcess("provider serve", { env: { PLUGIN_PROTOCOL_VERSIONS: "6" } });
  assert.match(stderr, /needs TLS/);
});

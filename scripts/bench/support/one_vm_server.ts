// SPDX-License-Identifier: GPL-2.0-or-later
const UUID = "0b8b3f3a-5b0e-4c43-9b4e-0a4f6f3c2d11";
const VM = {
  uuid: UUID,
  fields: { name: "web1", host: UUID, runstate: 4, vlanid: 0, custom: { name: "", value: "" }, ts: 1 },
};

const HOST = {
  uuid: UUID,
  fields: {
    name: "virt1",
    cpuarch: { arch: "x86_64", vendor: "AMD" },
    cpudef: { model: "EPYC", nodes: 1, sockets: 1, cores: 8, threads: 1 },
    cstate: 1,
    memoryavailable: 1024,
    hpavailable: 0,
    osid: "debian",
    osv: "12",
    ts: 1,
  },
};

/** Answers the requests of `vm list` at once, so that only the client is measured. */
export function serveOneVm(): Deno.HttpServer<Deno.NetAddr> {
  return Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, (request) => {
    return Response.json({ items: [request.url.endsWith("/vms") ? VM : HOST] });
  });
}

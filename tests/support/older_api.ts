// SPDX-License-Identifier: GPL-2.0-or-later
import type { Api } from "../../lib/api/listeners/api.ts";
import { problemResponse } from "../../lib/http/problem.ts";
import { VirtxError } from "../../lib/model/error.ts";

/** The API for VMs on openSUSE/virtx, which has no restart, and no further steps of a change. */
export function withoutWorkflows(app: Api): Api {
  return {
    ...app,
    async fetch(request, connection) {
      if (request.url.includes("/runstate/restart")) {
        return await app.fetch(new Request("http://localhost/none"));
      }
      if (request.method === "GET" || request.url.includes("/snapshots")) {
        return await app.fetch(request, connection);
      }
      const body = await request.text();
      const fields = Object(JSON.parse(body || "null"));
      if (["stop", "start", "restart", "force_after"].some((field) => field in fields)) {
        return problemResponse(new VirtxError("prototype_host", "it runs openSUSE/virtx"), "prototype");
      }
      const { url, method, headers } = request;
      return await app.fetch(new Request(url, { method, headers, body }), connection);
    },
  };
}

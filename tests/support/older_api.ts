// SPDX-License-Identifier: GPL-2.0-or-later
import type { Api } from "../../lib/api/listeners/api.ts";
import { invalidRequest } from "../../lib/http/body.ts";
import { problemResponse } from "../../lib/http/problem.ts";

/** The API as releases before workflows have it: without their route, and refusing their fields. */
export function withoutWorkflows(app: Api): Api {
  return {
    ...app,
    async fetch(request, connection) {
      if (request.url.includes("/runstate/restart")) {
        return await app.fetch(new Request("http://localhost/none"));
      }
      if (request.method === "GET") return await app.fetch(request, connection);
      const body = await request.text();
      const issues = ["stop", "start", "restart", "force_after"]
        .filter((field) => field in Object(JSON.parse(body || "null")))
        .map((field) => ({ field, message: "is not known" }));
      if (issues.length > 0) return problemResponse(invalidRequest(issues), "older");
      const { url, method, headers } = request;
      return await app.fetch(new Request(url, { method, headers, body }), connection);
    },
  };
}

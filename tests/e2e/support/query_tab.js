// A tab like those of followers.js, which follows its result through the adapter and the real TanStack Query.
"use strict";
const { runInThisContext } = require("node:vm");
const { QueryClient, QueryObserver } = require("@tanstack/query-core");
const { compileClient } = require("./till");

// Returns the exports of a generated client that sees a `window`. Without one, its adapter would follow nothing.
const loadAsInBrowser = (source) => runInThisContext(`(window) => ${compileClient(source)}`)({});

class QueryTab {
  results = [];

  constructor({ createQueryAdapter }, api, name, args) {
    const queries = new QueryClient();
    this.observer = new QueryObserver(queries, createQueryAdapter(api, queries).live(name, args));
    this.close = this.observer.subscribe(({ data }) => data !== undefined && this.results.push(data));
  }

  get shown() {
    return this.observer.getCurrentResult().data;
  }

  get isStale() {
    return this.observer.getCurrentResult().failureReason !== null;
  }

  // The error that has ended the query. After a temporary one, the query is only stale.
  get error() {
    const { data, error } = this.observer.getCurrentResult();
    return data === undefined && this.results.length > 0 ? error : undefined;
  }
}

module.exports = { QueryTab, loadAsInBrowser };

// The page of live_phoenix.test.js for the manual's public list and long list. The test appends their lines.
import { api, connect, logIn, socket } from "./api";

type Post = { id: number | null; title: string | null };
const rows = new Map<number | null, string | null>();
const status = document.querySelector("main")!.appendChild(document.createElement("p"));

const show = (posts: { title: string | null }[]) => (document.title = posts.map(({ title }) => title).sort()[0] ?? "");
const showRow = ({ id, title }: Post) => rows.set(id, title);
const removeRow = (id: number) => rows.delete(id);
const showError = (error: unknown) => (status.textContent = `failed: ${(error as { code?: string }).code}`);

function showAll(posts: Post[]) {
  rows.clear();
  posts.forEach(showRow);
  status.textContent = "loaded";
}

Object.assign(window, { followArchive, logIn, rows, started: connect() });

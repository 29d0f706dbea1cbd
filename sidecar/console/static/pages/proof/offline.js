// Starts the file that `epochgate proof viewer` writes.

import { startViewer } from "./viewer.js";

startViewer(document.getElementById("page"))(JSON.parse(document.getElementById("texts").text));

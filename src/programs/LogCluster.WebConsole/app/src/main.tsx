import { QueryClientProvider } from "@tanstack/react-query";
import { App } from "./App";
import { queries } from "./api";
import { createRoot } from "react-dom/client";
import "uplot/dist/uPlot.min.css";
import "./style.css";

createRoot(document.getElementById("root")!).render(
  <QueryClientProvider client={queries}>
    <App />
  </QueryClientProvider>,
);

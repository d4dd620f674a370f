// The name, version and logo from the settings `[product]`.

import { request } from "./api.js";
import { html } from "./dom.js";

/** @type {{name: string, version?: string | null}} */
export const product = { name: "Device" };

/** The page also works without an answer, and then shows no maker's name. */
export const loadProduct = () =>
  request("/page/product.json").then(
    ({ body }) => Object.assign(product, body),
    () => {},
  );

/** @type {(height: number) => HTMLElement} */
export const logo = (height) => html("img", { class: "logo", src: "/page/logo.svg", alt: "", height });

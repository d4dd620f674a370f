// Prints the roles of the members and the ids of the alarms, as the page shows them.

const { Operator } = require("./operator.cjs");

const operator = new Operator();

async function main() {
  await operator.start();
  await operator.open("cluster");
  await operator.signIn();
  await operator.sees("The left fan has stopped.");

  const roles = await operator.page.getByRole("group", { name: "Members" }).locator("tbody tr > :nth-child(2)").allTextContents();
  const alarms = await operator.page.locator(".alarm strong").allTextContents();
  console.log(JSON.stringify([roles, alarms.map((title) => title.split(":")[0])]));
}

main().finally(() => operator.browser?.close());

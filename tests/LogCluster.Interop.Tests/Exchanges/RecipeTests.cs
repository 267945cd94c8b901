using LogCluster.Testing;

namespace LogCluster.Interop.Exchanges;

/// <summary>
/// Runs the recipes of docs/develop/exchanges.md. They wait for a number of messages, not for a time. A message that must not arrive is
/// sent before one that must, so it would show in the output.
/// </summary>
public sealed class RecipeTests
{
    private static readonly Dictionary<string, string[]> Outputs = new()
    {
        ["unpaid_order"] = ["expiries: order-2 is unpaid"],
        ["retry"] =
        [
            "mail-1, attempt 1: failed",
            "mail-2, attempt 1: failed",
            "mail-3, attempt 1: sent",
            "mail-1, attempt 2: sent",
            "mail-2, attempt 2: failed",
            "mail-2, attempt 3: failed",
            "mails.failed: mail-2 poison",
        ],
        ["route"] =
        [
            "billing: customer-1 order.us.paid",
            "billing: customer-1 order.eu.paid",
            "europe: customer-1 order.eu.parcel.lost",
            "europe: customer-1 order.eu.paid",
            "unrouted: customer-1 user.renamed",
        ],
        ["broadcast"] = ["shop-1: tea 3.50", "shop-1: coffee 4.20", "shop-2: tea 3.50", "shop-2: coffee 4.20"],
        ["deduplicate"] = ["payments: customer-1 payment-1", "payments: customer-1 payment-2"],
        ["half_message"] = ["orders: order-1 is placed", "orders: order-4 is placed"],
        ["outbox"] =
        [
            """invoices.once: customer-1 {"number":1}""",
            """invoices.once: customer-1 {"number":1}""",
            """invoices: customer-1 {"number":1}""",
            """invoices: customer-1 {"number":3}""",
        ],
    };

    [Fact]
    public Task The_recipes_in_CSharp_print_what_arrived()
    {
        var program = Executables.Built("Recipes");
        return CheckAsync(Outputs.Keys, (recipe, bootstrap) => new Tool(program, recipe, bootstrap));
    }

    [Fact]
    public Task The_recipes_in_Python_print_what_arrived() =>
        CheckAsync(Outputs.Keys.Except(["outbox"]), (recipe, bootstrap) =>
            new Tool("/usr/bin/python3", "-B", Path.Combine(Repository.Root, $"docs/examples/python/{recipe}.py"), bootstrap)
        );

    /// <summary>The recipes mostly wait, so they run at the same time.</summary>
    private static async Task CheckAsync(IEnumerable<string> recipes, Func<string, string, Tool> program)
    {
        await using var node = await TestCluster.StartAsync();
        await Task.WhenAll(
            recipes.Select(async recipe =>
                Assert.Equal(string.Join('\n', Outputs[recipe]) + '\n', await program(recipe, node.BootstrapServers).OutputAsync())
            )
        );
    }
}

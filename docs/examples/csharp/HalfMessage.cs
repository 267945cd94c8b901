using Microsoft.Data.Sqlite;

namespace Recipes;

/// <summary>A prepared message arrives only if the database commits, even if the application crashes in between.</summary>
internal static class HalfMessage
{
    public static async Task RunAsync(Cluster cluster)
    {
        await cluster.CreateTopicAsync("orders");
        await cluster.CreateTopicAsync("orders.checks");
        await cluster.CreateTopicAsync(
            "orders.half",
            ("exchange.type", "fanout"),
            ("exchange.bindings", "orders"),
            ("exchange.check.topic", "orders.checks"),
            ("exchange.check.interval.ms", "5000")
        );
        await using var database = new SqliteConnection("Data Source=:memory:");
        await database.OpenAsync();
        Sql("CREATE TABLE orders (id TEXT PRIMARY KEY, state TEXT)");

        await PrepareAsync("order-1");
        Sql("COMMIT");
        await DecideAsync("order-1", "commit");

        await PrepareAsync("order-2");
        Sql("ROLLBACK");
        await DecideAsync("order-2", "rollback");

        // A crash before the database commits, and one after it: the exchange gets no decision.
        await PrepareAsync("order-3");
        Sql("ROLLBACK");
        await PrepareAsync("order-4");
        Sql("COMMIT");

        foreach (var check in cluster.Receive("orders.checks", group: "order-checkers"))
        {
            // The transaction may only be slow. This row makes its insert fail, so a rollback stays the right answer.
            Sql("INSERT INTO orders VALUES ($id, 'abandoned') ON CONFLICT DO NOTHING", check.Key);
            var state = Sql("SELECT state FROM orders WHERE id = $id", check.Key);
            await DecideAsync(check.Key, state is "abandoned" ? "rollback" : "commit");
            if (check.Key == "order-4")
                break; // An application keeps answering.
        }

        cluster.Print("orders", count: 2);

        async Task PrepareAsync(string order)
        {
            await cluster.SendAsync("orders.half", order, "is placed", ("x-message-id", order), ("x-action", "prepare"));
            Sql("BEGIN");
            Sql("INSERT INTO orders VALUES ($id, 'placed')", order);
        }

        Task DecideAsync(string order, string action) =>
            cluster.SendAsync("orders.half", order, "", ("x-message-id", order), ("x-action", action));

        object? Sql(string text, string id = "")
        {
            using var command = new SqliteCommand(text, database);
            command.Parameters.AddWithValue("$id", id);
            return command.ExecuteScalar();
        }
    }
}

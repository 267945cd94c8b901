namespace Recipes;

/// <summary>A failed message waits in an exchange, twice as long each time, while the group continues with the others.</summary>
internal static class Retry
{
    public static async Task RunAsync(Cluster cluster)
    {
        const int AttemptsMax = 3;
        await cluster.CreateTopicAsync("mails");
        await cluster.CreateTopicAsync("mails.failed");
        await cluster.CreateTopicAsync("mails.retry", ("exchange.type", "fanout"), ("exchange.bindings", "mails"));
        await cluster.SendAsync("mails", "mail-1", "busy");
        await cluster.SendAsync("mails", "mail-2", "poison");
        await cluster.SendAsync("mails", "mail-3", "fine");

        foreach (var mail in cluster.Receive("mails", group: "mailers").Take(6))
        {
            var attempt = mail.Headers.TryGetLastBytes("x-attempt", out var text) ? int.Parse(text) : 1;
            var isSent = mail.Value == "fine" || (mail.Value == "busy" && attempt > 1); // Your work goes here.
            Console.WriteLine($"{mail.Key}, attempt {attempt}: {(isSent ? "sent" : "failed")}");
            if (isSent)
                continue;
            var delayMs = 500 << (attempt - 1);
            if (attempt < AttemptsMax)
                await cluster.SendAsync("mails.retry", mail.Key, mail.Value, ("x-attempt", $"{attempt + 1}"), ("x-delay-ms", $"{delayMs}"));
            else
                await cluster.SendAsync("mails.failed", mail.Key, mail.Value);
        }

        cluster.Print("mails.failed", count: 1);
    }
}

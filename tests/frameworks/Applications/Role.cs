namespace LogCluster.Frameworks.Applications;

/// <summary>The part that a process plays in an application.</summary>
/// <param name="IsSafe">True for confirms and late acknowledgements.</param>
internal sealed record Role(bool IsWorker, bool IsSafe, Uri Address)
{
    /// <summary>Runs until the process is killed.</summary>
    public async Task PlayAsync(Func<Job, Task> publish, Func<Question, Task<Answer>> ask, Func<Job, Task> schedule)
    {
        Console.WriteLine(IsWorker ? "worker ready" : "client ready");
        if (!IsWorker && IsSafe)
        {
            await KeepPublishingAsync(publish);
        }
        else if (!IsWorker)
        {
            foreach (var name in new[] { "plain", "flaky", "poison" })
                await publish(new(name));
            Console.WriteLine($"reply {(await ask(new(21))).Twice}");
            await schedule(Job.Later());
        }

        await Task.Delay(Timeout.Infinite);
    }

    private static async Task KeepPublishingAsync(Func<Job, Task> publish)
    {
        for (var number = 0; ; number++)
        {
            try
            {
                await publish(new($"{number}"));
                Console.WriteLine($"confirmed {number}");
            }
            catch (Exception e)
            {
                Console.WriteLine($"unconfirmed {number}: {e.Message}");
            }

            await RealTime.PassAsync(5);
        }
    }
}

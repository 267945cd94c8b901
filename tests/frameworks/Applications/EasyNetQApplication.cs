using EasyNetQ;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace LogCluster.Frameworks.Applications;

/// <summary>EasyNetQ has no retries. It schedules with a TTL and a dead-letter exchange.</summary>
internal static class EasyNetQApplication
{
    public static async Task RunAsync(Role role)
    {
        var services = new ServiceCollection().AddLogging(logging => logging.AddConsole());
        services.AddEasyNetQ($"host={role.Address.Authority}{(role.IsSafe ? ";publisherConfirms=true" : "")}");
        await using var provider = services.BuildServiceProvider();
        var bus = provider.GetRequiredService<IBus>();
        if (role.IsWorker)
        {
            await bus.PubSub.SubscribeAsync<Job>("worker", job => job.RunAsync());
            await bus.Rpc.RespondAsync<Question, Answer>(question => new Answer(question.Number * 2));
        }

        await role.PlayAsync(
            job => bus.PubSub.PublishAsync(job),
            question => bus.Rpc.RequestAsync<Question, Answer>(question),
            job => bus.Scheduler.FuturePublishAsync(job, Job.Delay)
        );
    }
}

using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Wolverine;
using Wolverine.ErrorHandling;
using Wolverine.RabbitMQ;

namespace LogCluster.Frameworks.Applications;

/// <summary>Without a database, Wolverine keeps scheduled messages in its own memory.</summary>
internal static class WolverineApplication
{
    public static async Task RunAsync(Role role)
    {
        var builder = Host.CreateEmptyApplicationBuilder(new());
        builder.Logging.AddConsole();
        builder.UseWolverine(options => Configure(options, role));
        using var host = builder.Build();
        await host.StartAsync();
        var bus = host.Services.GetRequiredService<IMessageBus>();
        await role.PlayAsync(
            async job => await bus.PublishAsync(job),
            // The worker compiles each handler at its first message.
            question => bus.InvokeAsync<Answer>(question, timeout: Wait.DefaultTimeout),
            async job => await bus.ScheduleAsync(job, Job.Delay)
        );
    }

    private static void Configure(WolverineOptions options, Role role)
    {
        options.UseRuntimeCompilation();
        options.Discovery.DisableConventionalDiscovery();
        var rabbit = options.UseRabbitMq(role.Address).AutoProvision();
        if (role.IsSafe)
        {
            // Otherwise a failed publish returns as if it had succeeded, and is dropped after three more attempts.
            options.Durability.UseSyncRetryBlock = true;
            rabbit.ConfigureChannelCreation(channel =>
            {
                channel.PublisherConfirmationsEnabled = true;
                channel.PublisherConfirmationTrackingEnabled = true;
            });
        }

        if (role.IsWorker)
        {
            options.Discovery.IncludeType(typeof(WolverineHandler));
            options.OnException<InvalidOperationException>().Requeue(3);
            options.ListenToRabbitQueue("jobs");
        }
        else
        {
            options.PublishAllMessages().ToRabbitQueue("jobs");
        }
    }
}

public static class WolverineHandler
{
    public static Task HandleAsync(Job job) => job.RunAsync();

    public static Answer Handle(Question question) => new(question.Number * 2);
}

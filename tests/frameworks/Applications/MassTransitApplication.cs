using MassTransit;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace LogCluster.Frameworks.Applications;

/// <summary>MassTransit has confirms and late acknowledgements by default.</summary>
internal static class MassTransitApplication
{
    public static async Task RunAsync(Role role)
    {
        var builder = Host.CreateEmptyApplicationBuilder(new());
        builder.Logging.AddConsole();
        builder.Services.Configure<MassTransitHostOptions>(options => options.WaitUntilStarted = true);
        builder.Services.AddMassTransit(setup =>
        {
            setup.DisableUsageTelemetry();
            if (role.IsWorker)
                setup.AddConsumer<JobConsumer>();
            setup.UsingRabbitMq(
                (context, rabbit) =>
                {
                    rabbit.Host(role.Address);
                    rabbit.UseMessageRetry(retry => retry.Immediate(2));
                    rabbit.ConfigureEndpoints(context);
                }
            );
        });
        using var host = builder.Build();
        await host.StartAsync();
        var bus = host.Services.GetRequiredService<IBus>();
        await role.PlayAsync(
            job => bus.Publish(job),
            async question => (await bus.Request<Question, Answer>(question)).Message,
            job => bus.CreateDelayedMessageScheduler().SchedulePublish(Job.Delay, job)
        );
    }

    private sealed class JobConsumer : IConsumer<Job>, IConsumer<Question>
    {
        public Task Consume(ConsumeContext<Job> context) => context.Message.RunAsync();

        public Task Consume(ConsumeContext<Question> context) => context.RespondAsync(new Answer(context.Message.Number * 2));
    }
}

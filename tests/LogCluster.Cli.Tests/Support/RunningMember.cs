using Confluent.Kafka;

namespace LogCluster.Cli.Tests.Support;

/// <summary>A member of librdkafka on a thread of its own, which commits automatically. Disposing throws if it has had an error.</summary>
internal sealed class RunningMember : IAsyncDisposable
{
    private readonly Task _run;
    private volatile bool _isStopping;

    /// <param name="settings">Each as NAME=VALUE.</param>
    public RunningMember(string bootstrap, string group, string topic, Action<Message<string, string>> handle, params string[] settings)
        : this(
            bootstrap,
            group,
            topic,
            (_, read) =>
            {
                if (read is not null)
                    handle(read.Message);
            },
            settings
        ) { }

    /// <param name="onPolled">Gets the result of each poll, which is null without a record.</param>
    public RunningMember(
        string bootstrap,
        string group,
        string topic,
        Action<IConsumer<string, string>, ConsumeResult<string, string>?> onPolled,
        params string[] settings
    )
    {
        var config = new ConsumerConfig(
            settings.Select(setting => setting.Split('=')).ToDictionary(pair => pair[0], pair => pair[1], StringComparer.Ordinal)
        )
        {
            BootstrapServers = bootstrap,
            GroupId = group,
        };
        _run = Task.Factory.StartNew(
            () =>
            {
                using var consumer = new ConsumerBuilder<string, string>(config).SetLogHandler((_, _) => { }).Build();
                consumer.Subscribe(topic);
                while (!_isStopping)
                    onPolled(consumer, consumer.Consume(100));
                consumer.Close();
            },
            CancellationToken.None,
            TaskCreationOptions.LongRunning,
            TaskScheduler.Default
        );
    }

    public async Task UntilAsync(Func<bool> isReached)
    {
        await Wait.UntilAsync(() => isReached() || _run.IsCompleted, timeout: Wait.LongTimeout);
        Assert.True(isReached(), $"the member has ended: {_run.Exception}");
    }

    public async ValueTask DisposeAsync()
    {
        _isStopping = true;
        await _run;
    }
}

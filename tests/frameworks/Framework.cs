namespace LogCluster.Frameworks;

/// <summary>The application of a framework, and what it must achieve with default settings.</summary>
/// <param name="Events">The lines that its worker and its client must print.</param>
/// <param name="ErrorQueue">Where the job "poison" must end; null if the framework has no such queue.</param>
internal sealed record Framework(string Name, string[] Command, string[] Events, string? ErrorQueue = null)
{
    private const string Published = "handled plain";
    private const string Replied = "reply 42";
    private const string Retried = "handled flaky";
    private const string Scheduled = "handled later";
    private const string Refused = "refused poison";

    public static Framework[] All { get; } =
    [
        new("masstransit", Own("masstransit"), [Published, Replied, Retried, Scheduled], "Job_error") { NeedPlugIn = [Scheduled] },
        new("wolverine", Own("wolverine"), [Published, Replied, Retried, Scheduled], "wolverine-dead-letter-queue"),
        new("easynetq", Own("easynetq"), [Published, Replied, Scheduled], "EasyNetQ_Default_Error_Queue"),
        new("celery", ["/usr/bin/python3", Script("celery_application.py")], [Published, Replied, Retried, Scheduled, Refused, "pong"]),
        new("nestjs", ["node", Script("nest-application.cjs")], [Published, Replied, Refused]),
    ];

    /// <summary>The events for which RabbitMQ needs its plugin for delays.</summary>
    public string[] NeedPlugIn { get; private init; } = [];

    private static string[] Own(string name) => [Environment.ProcessPath!, "application", name];

    private static string Script(string file) => Path.Combine(Repository.Root, "tests/frameworks/Applications", file);
}

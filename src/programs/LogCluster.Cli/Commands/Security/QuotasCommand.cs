using System.CommandLine;
using System.Globalization;
using LogCluster.Admin.Operations;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Core.Security;

namespace LogCluster.Cli.Commands.Security;

/// <summary><c>logctl quotas</c>: lists and sets the quotas of users, client ids and addresses.</summary>
internal static class QuotasCommand
{
    public static LogctlCommand Create(CommonOptions common) =>
        new(
            "quotas",
            "Manage quotas (rate limits) for users, client ids and IP addresses.",
            "logctl quotas list",
            "logctl quotas set user/shop --produce 10MB"
        )
        {
            List(common),
            Set(common),
        };

    private static LogctlCommand List(CommonOptions common) =>
        new LogctlCommand("list", "List all quotas.", "logctl quotas list").WithAction(common, async context =>
            Show(context, await context.Admin.Quotas.ListAsync())
        );

    private static LogctlCommand Set(CommonOptions common)
    {
        var parts = new Argument<string[]>("entity")
        {
            Description = "user/NAME, client-id/NAME, both, or ip/ADDRESS. The name * sets the default quota.",
            Arity = new(1, 2),
        };
        var command = new LogctlCommand(
            "set",
            "Set quotas, which apply to each broker separately. To remove one, set it to none.",
            "logctl quotas set user/shop --produce 10MB --consume none",
            "logctl quotas set 'ip/*' --connections 50"
        )
        {
            parts,
        };
        var rates = new RateOptions(command, hasConnections: true);
        return command.WithChange(common, async context =>
        {
            var (entity, changes) = (ParseEntity(context.Get(parts)), rates.Read(context));
            if (changes.Count == 0)
                throw new WrongCommandLineException("Specify a quota, such as --produce 10MB.");
            var plan = await new QuotaChange(context.Admin, entity).PlanAsync(changes);
            if (!context.IsDryRun)
                await plan.ApplyAsync();
            context.Warn(plan.Warnings);
            using var rows = context.Rows("entity", "quota", "rate");
            foreach (var (key, rate) in changes)
                rows.Write($"{entity}", key, Show(key, rate));
        });
    }

    private static QuotaEntity ParseEntity(string[] words)
    {
        var entity = QuotaEntity.Of(
            words.Select(word => word.Split('/', 2) is [var type, { Length: > 0 } name] ? (type, name == "*" ? null : name) : ("", null))
        );
        return entity.Parts.Count() == words.Length
            ? entity
            : throw new WrongCommandLineException($"{string.Join(' ', words)}: use user/NAME, client-id/NAME, both, or ip/ADDRESS.");
    }

    private static Shown Show(string key, double? rate) =>
        new(
            rate,
            rate is null ? "none"
                : key is QuotaKeys.Produce or QuotaKeys.Consume ? $"{Units.Size((long)rate)}/s"
                : null
        );

    private static void Show(CommandContext context, IEnumerable<Quota> quotas)
    {
        using var rows = context.List("No quotas.", "entity", "quota", "rate");
        foreach (var (entity, key, rate) in quotas)
            rows.Write($"{entity}", key, Show(key, rate));
    }
}

/// <summary>The command-line options that set quotas, one per quota type.</summary>
internal sealed class RateOptions
{
    private readonly List<(string Key, Option<string?> Option)> _options = [];

    /// <summary>Adds the options to the command.</summary>
    public RateOptions(Command command, bool hasConnections)
    {
        Add(QuotaKeys.Produce, "--produce", "Produce throughput in bytes/s, such as 10MB.");
        Add(QuotaKeys.Consume, "--consume", "Consume throughput in bytes/s.");
        Add(QuotaKeys.RequestTime, "--request-percent", "Request processing time, as a percentage of one thread.");
        Add(QuotaKeys.Mutations, "--mutations", "Partitions created or deleted per second, cluster-wide.");
        if (hasConnections)
            Add(QuotaKeys.Connections, "--connections", "New connections per second from an IP address.");

        Add(LimitKeys.Partitions, "--max-partitions", "Maximum partitions of a tenant, cluster-wide.");
        Add(LimitKeys.Groups, "--max-groups", "Maximum groups of a tenant, per broker.");
        Add(LimitKeys.Offsets, "--max-offsets", "Maximum committed offsets of a tenant, per broker.");
        Add(LimitKeys.Producers, "--max-producers", "Maximum idempotent producers of a tenant, per broker.");
        Add(LimitKeys.TransactionalIds, "--max-transactional-ids", "Maximum transactional ids of a tenant, per broker.");

        void Add(string key, string name, string description)
        {
            _options.Add(
                (
                    key,
                    new(name) { Description = description, HelpName = LimitKeys.All.Contains(key, StringComparer.Ordinal) ? "N" : "RATE" }
                )
            );
            command.Add(_options[^1].Option);
        }
    }

    /// <summary>Returns the rates that the user has typed. A null rate removes the quota.</summary>
    public List<(string Key, double? Rate)> Read(CommandContext context) =>
        [
            .. _options
                .Where(rate => context.IsGiven(rate.Option))
                .Select(rate => (rate.Key, Parse(rate.Key, rate.Option.Name, context.Get(rate.Option)!))),
        ];

    private static double? Parse(string key, string option, string text)
    {
        if (text == "none")
            return null;
        if (LimitKeys.All.Contains(key, StringComparer.Ordinal))
        {
            return int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var count) && count > 0
                ? count
                : throw new WrongCommandLineException($"{option} {text}: use a whole number above 0, or none.");
        }

        var rate =
            key is QuotaKeys.Produce or QuotaKeys.Consume ? Units.ParseSize(text) ?? 0
            : double.TryParse(text, NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture, out var number) ? number
            : 0;
        return rate > 0
            ? rate
            : throw new WrongCommandLineException($"{option} {text}: use a number above 0 per second, such as 50 or 10MB, or none.");
    }
}

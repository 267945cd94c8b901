using System.CommandLine;
using LogCluster.Admin.Operations;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Queues;

/// <summary><c>--allow-expired</c>: confirms that the consumers accept the expired messages of a redrive.</summary>
internal static class AllowExpiredOption
{
    public static Option<bool> Create() =>
        new("--allow-expired") { Description = "Redrive even if AMQP 1.0 or JMS messages have passed their expiry time." };

    /// <summary>Throws <see cref="LogctlException"/> if the plan contains expired messages, and the option is missing.</summary>
    public static void Require(CommandContext context, Option<bool> allowExpired, RedrivePlan plan)
    {
        if (!context.Get(allowExpired) && plan.Warnings.OfType<PlanWarning.MessagesExpired>().FirstOrDefault() is { } expired)
            throw new LogctlException($"Nothing was redriven. {WarningText.Of(expired)} To redrive anyway, add --allow-expired.");
    }
}

using LogCluster.Core;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Amqp10.Wire;

/// <summary>Converts between sources and JMS subscriptions, as the OASIS AMQP JMS Mapping and Qpid JMS encode them.</summary>
internal static class JmsSources
{
    /// <summary>
    /// Reads the selector and no-local filters, identified by descriptor. Rejects other filters, because clients do not notice when a
    /// filter is ignored.
    /// </summary>
    public static (string Selector, bool NoLocal) FiltersOf(Terminus source, DestinationOptions appended)
    {
        var (selector, noLocal) = (appended.Selector, appended.NoLocal);
        foreach (var (name, filter) in source.Filters.Entries)
        {
            if (filter is { Descriptor: Descriptor.Selector, Text: { } text } && selector is null)
                selector = text;
            else if (filter.Descriptor == Descriptor.NoLocal)
                noLocal = true;
            else if (!filter.IsNull)
                throw Errors.Unsupported($"the filter '{Excerpt.Of(name.Text ?? "")}'");
        }

        if (selector is not null && JmsFields.FindUnsupported(selector) is { } identifier)
            throw Errors.InvalidField($"this broker does not support {identifier} in a selector");
        return (string.IsNullOrWhiteSpace(selector) ? "" : selector, noLocal);
    }

    /// <summary>
    /// Returns the subscription that a link identifies, without topic or filters. A link without a source looks up a durable subscription.
    /// Clients append a vertical bar and a suffix to a shared subscription's name to make link names unique.
    /// </summary>
    public static Subscription SubscriptionOf(Attach attach, string clientId)
    {
        var isLookup = attach.Source.Value.IsNull;
        var (isDurable, isShared) = (isLookup || attach.Source.IsDurable, Has("shared"));
        var name =
            isShared ? attach.Name.Split('|')[0]
            : isDurable ? attach.Name
            : "";
        return new(isShared && Has("global") ? "" : clientId, name, isDurable, isShared);

        bool Has(string capability) => isLookup ? attach.DesiredCapabilities.Contains(capability) : attach.Source.Has(capability);
    }

    /// <summary>Encodes the source of a stored durable subscription.</summary>
    public static Terminus SourceOf(Subscription subscription) =>
        new(
            TypedValue.Read(
                ValueWriter.Encode(writer =>
                {
                    const int UnsettledState = 2;
                    writer
                        .List(Descriptor.Source)
                        .Text(subscription.Topic)
                        .Number(UnsettledState)
                        .Symbol("never")
                        .Omit("timeout", "dynamic", "dynamic-node-properties")
                        .Symbol("copy")
                        .Map();
                    if (subscription.Selector.Length > 0)
                        writer.Symbol("jms-selector").Describe(Descriptor.Selector).Text(subscription.Selector);
                    if (subscription.NoLocal)
                        writer.Symbol("no-local").List(Descriptor.NoLocal).End();
                    string[] sharing =
                        !subscription.IsShared ? []
                        : subscription.ClientId.Length > 0 ? ["shared"]
                        : ["shared", "global"];
                    writer.End().Omit("default-outcome", "outcomes").Texts(FormatCode.Symbol32, ["topic", .. sharing]).End();
                })
            )
        );
}

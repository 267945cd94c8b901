using LogCluster.Core;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Amqp10.Wire;

/// <summary>Converts between sources and JMS subscriptions, as the OASIS AMQP JMS Mapping and Qpid JMS encode them.</summary>
internal static class JmsSources
{
    /// <summary>Reads the filters by their descriptors. Others are rejected, because clients do not notice an ignored filter.</summary>
    public static (string Selector, bool NoLocal) FiltersOf(Terminus source)
    {
        var (selector, noLocal) = ((string?)null, false);
        foreach (var (name, filter) in source.Filters.Entries)
        {
            if (filter is { Descriptor: Descriptor.Selector, Text: { } text } && selector is null)
                selector = text;
            else if (filter.Descriptor == Descriptor.NoLocal)
                noLocal = true;
            else if (!filter.IsNull)
                throw Errors.Unsupported($"the filter '{Excerpt.Of(name.Text ?? "")}'");
        }

        return (string.IsNullOrWhiteSpace(selector) ? "" : selector, noLocal);
    }

    /// <summary>
    /// Returns the subscription that a link names, without its topic and filters. A link without a source looks up a durable one. A client
    /// appends a bar and a suffix to the name of a shared subscription, so that its links have different names.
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

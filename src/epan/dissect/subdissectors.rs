//! Calls the subdissectors that the painter has queued for keys and values.

use crate::epan::wrappers::{Call, Exception, QueuedCall};

/// They must not change the columns.
pub(crate) async fn call_all<'p>(call: &mut Call<'p>, queued: Vec<QueuedCall<'p>>) -> Result<(), Exception> {
    let was_writable = call.packet.set_columns_writable(false);
    let mut result = Ok(());
    for subcall in queued {
        result = call_one(call, subcall).await;
        if result.is_err() {
            break;
        }
    }
    call.packet.set_columns_writable(was_writable);
    result
}

/// If the dissector fails, the message and the following values are not affected. It leaves no layer in the frame: epan allows
/// only 500, and TCP and TLS find their data by layer numbers, which must not depend on who needs the records.
async fn call_one<'p>(
    call: &mut Call<'p>,
    QueuedCall { dissector, bytes, tree }: QueuedCall<'p>,
) -> Result<(), Exception> {
    let (layers, numbers) = (call.packet.layer_count(), call.packet.layer_numbers());
    match call.try_dissect(dissector, bytes, tree).await {
        Err(exception) if !exception.is_fatal() => call.try_show(exception, bytes, tree).await?,
        result => result?,
    }
    call.packet.truncate_layers(layers);
    call.packet.set_layer_numbers(numbers);
    Ok(())
}

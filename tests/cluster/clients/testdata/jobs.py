"""The job of the recipe `shop.py`. It notes when it begins and ends."""
import time


def send_invoices(fencing: int) -> None:
    with open("holders", "a", buffering=1) as file:
        print("enter", fencing, file=file)
        time.sleep(0.05)
        print("leave", fencing, file=file)
